"""Kafka's options that this broker refuses, with the reasons. PURE.

Their effect is not supported, or another option replaces them. `config` has the options that are
accepted without an effect.
"""

import re
from typing import Final

_REASONS: Final = (
    (r"(metadata\.)?log\.dirs?", "use data.dir"),
    (r"broker\.id", "use node.id"),
    (
        r"process\.roles|controller\.quorum\.(voters|bootstrap\..*|auto\.join\..*)",
        "use the option voters, or join",
    ),
    (r".*\b(kerberos|gssapi|oauthbearer)\..*", "the SASL mechanisms are PLAIN and SCRAM"),
    (r"delegation\..*", "delegation tokens are not supported"),
    (r"principal\.builder\.class|.*\b(ssl|sasl)\..*\.class", "Java's classes cannot be loaded"),
    (r".*\bssl\.cipher\.suites", "the ciphers are the defaults of Python's module ssl"),
    (r"(log\.)?(remote|local)\..*|follower\.fetch\..*", "tiered storage is not supported"),
    (r"transaction\.two\.phase\.commit\..*", "two-phase commit is not supported"),
    (r"transaction\.partition\.verification\..*", "partitions of transactions are always verified"),
    (r"(group\.)?streams\..*", "Streams groups are not supported"),
    (r"group\.(consumer|share)\..*assignment\.interval\.ms", "assignments are computed at once"),
    (r"group\.consumer\.regex\..*", "regular expressions are applied when topics change"),
    (r"group\.share\.assignors", "share groups have one assignor, simple"),
    (r"group\.share\.enable|group\..*\.protocols", "all kinds of groups are always enabled"),
    (r"group\.share\..*\.class\.name", "Java's classes cannot be loaded"),
    (
        r"group\.coordinator\..*|group\..*\.offload\.enable|share\.fetch\..*"
        r"|share\.coordinator\.(threads|(append|cached|cold|load|snapshot|write)\..*)"
        r"|share\.coordinator\.state\.topic\.(compression|prune)\..*",
        "it tunes a part of Kafka's coordinators that this broker does not have",
    ),
    (r"(client\.)?quota\..*|max\.connection(s\.per\.ip.*|\..*)", "client quotas are not supported"),
    (r"(kafka\.)?metrics?\..*", "use metrics, for Prometheus"),
    (r"telemetry\..*", "client telemetry is not supported"),
    (r"log\.cleaner\.io\.max\..*", "compaction has no rate limit"),
    (r"socket\.(send|receive)\.buffer\.bytes", "the operating system sizes the buffers of sockets"),
    (r"cordoned\.log\.dirs", "a node has one data directory"),
)
"""Pairs of a regular expression for the whole name of an option, and the reason; the first match
counts."""


def why_unsupported(name: str) -> str | None:
    """Return the reason why Kafka's option is refused, or its replacement; None for other names."""
    return next((reason for names, reason in _REASONS if re.fullmatch(names, name)), None)
