"""An option of Kafka's tools is answered with our equivalent, and never with an unrelated one."""

import pytest


@pytest.mark.parametrize(
    ("line", "advised"),
    [
        ("topic create t --config a=1", "-c NAME=VALUE"),
        ("topic alter t --add-config a=1", "-c NAME=VALUE"),
        ("topic --create", "topic create"),
        ("topic create --topic t", "NAME"),
        ("group describe --group g", "NAME"),
        ("group reset-offsets g --to-earliest", "--to beginning"),
        ("produce t --property parse.key=true", "--key-delimiter"),
        ("consume t --property print.key=true", "--format"),
        ("consume t --gruop g", "--group"),
        ("topic create t --replica 1", "--replication-factor"),
    ],
)
def test_the_equivalent_is_named(minikafka, line, advised):
    status, _, err = minikafka(*line.split())
    assert status == 2
    assert advised in err


@pytest.mark.parametrize(
    ("line", "unrelated"),
    [
        ("topic list --group g", "--output"),
        ("topic describe --group g", "NAME"),
        ("topic list --config x", "-c NAME"),
    ],
)
def test_no_unrelated_option_is_named(minikafka, line, unrelated):
    status, _, err = minikafka(*line.split())
    assert status == 2
    assert unrelated not in err
