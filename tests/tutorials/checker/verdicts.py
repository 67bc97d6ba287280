"""Compares what a verdict says about the nodes with the last row of its table."""

import re

from minikafka.tutorials.checker.story import Story


def contradicts_its_table(story: Story) -> bool:
    if not story.steps:
        return False
    nodes = {each.name: each for each in story.steps[-1].nodes}
    logs = {name: each.log for name, each in nodes.items() if each.log is not None}
    facts = nodes["controller"].facts if "controller" in nodes else ()
    decided = dict(each.split("=") for each in facts if each)
    in_sync, alive = decided.get("in_sync", ""), decided.get("alive", "")

    def copies(record: str) -> int:
        return sum(record in log for log in logs.values())

    def leads(name: str) -> bool:
        return nodes[name].role == "leader"

    claims = {
        r"all in-sync replicas have (\w+)": lambda it: all(it in logs[each] for each in in_sync),
        r"for (\w), which is in sync but fenced": lambda name: name in {*in_sync} - {*alive},
        r"the new leader (\w) is fenced": lambda name: name not in alive,
        r"considers (\w) in sync": lambda name: name in in_sync,
        r"(\w+) was \w+, but .*\b([A-E]) (?:does not have|deletes) it": (
            lambda it, name: it not in logs[name]
        ),
        r"(\w+) was acknowledged, but only one disk": lambda it: copies(it) == 1,
        r"(\w) keeps (\w+), which its leader": lambda name, it: it in logs[name],
        r"(\w) lacks only a record": lambda name: any(
            leads(each) and logs[each][:-1] == logs[name] for each in logs
        ),
        r"two leaders, (\w) and (\w)": lambda *names: any(map(leads, names)),
        r"(\w) reaches a majority, but is not elected": lambda name: not leads(name),
        r"a majority has the whole log of (\w)": lambda name: (
            2 * [*logs.values()].count(logs[name]) > len(logs)
            and nodes[name].safe_end < len(logs[name])
        ),
        r"(\w) keeps fetching, .* that of (\w)": lambda name, leader: logs[name] != logs[leader],
    }
    found = ((re.search(pattern, story.problem), is_true) for pattern, is_true in claims.items())
    return any(match and not is_true(*match.groups()) for match, is_true in found)
