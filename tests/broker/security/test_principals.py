"""From a certificate to the name of a user, as Kafka does it."""

import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.principal_rules import PrincipalRules
from minikafka.broker.security.x509 import read_certificate

from ...support.subjects import DATES, SUBJECTS, certificate_of


@pytest.mark.parametrize("subject", SUBJECTS)
def test_a_subject_is_written_as_java_writes_it(subject):
    assert read_certificate(certificate_of(SUBJECTS[subject])) == (subject, *DATES)


@pytest.mark.parametrize(
    ("rules", "user"),
    [
        ("", "CN=Ann/B,OU=Jobs"),
        ("RULE:^CN=(.*),OU=Web$/$1/, DEFAULT", "CN=Ann/B,OU=Jobs"),
        ("RULE:^CN=(.*),OU=(.*)$/$1@$2/L,\n RULE:.*/other/", "ann/b@jobs"),
        (r"RULE:CN=(\w+)\/.*/$1\/\$$7/U", "ANN/$$7"),
        ("RULE:CN=Ann/admin/", None),
    ],
)
def test_the_first_rule_that_matches_the_whole_subject_counts(rules, user):
    assert PrincipalRules(rules).user_of("CN=Ann/B,OU=Jobs") == user


@pytest.mark.parametrize("rules", ["RULE:a/b", "RULE:a/b/X", "DEFAULTS", "RULE:[/b/", "a,DEFAULT"])
def test_a_malformed_rule_is_an_error(rules):
    with pytest.raises(ConfigError, match=r"ssl\.principal\.mapping\.rules"):
        PrincipalRules(rules)
