"""A streaming query of Spark copies every record while nodes are killed, and after its own kill.

Spark's sink for Kafka uses no transactions, so it may repeat a batch after a restart.
"""

from functools import partial
from pathlib import Path

from minikafka.hosting.layout import HOST

from ..support.agreement import Cluster
from .copies import Trial
from .java import Java

OPEN_PACKAGES = [
    f"--add-opens=java.base/{each}=ALL-UNNAMED"
    for each in ("java.lang", "java.lang.invoke", "java.nio", "java.util", "sun.nio.ch")
]
"""Spark uses internals of the JDK; `spark-submit` passes such options too."""


def test_each_record_is_copied_while_nodes_and_spark_are_killed(
    cluster: Cluster, trial: Trial, tmp_path: Path
):
    java = Java("spark", tmp_path)
    run_query = partial(
        java.run, *OPEN_PACKAGES, "SparkCopy", cluster.bootstrap_servers, SPARK_LOCAL_IP=HOST
    )
    with run_query() as query:
        trial.kill_each_node(query)
    assert set(trial.count().values()) == {1}

    with run_query() as query:
        trial.wait_for_progress(query)
        trial.wait_for_all(query)
    assert trial.count().keys() == set(range(trial.written))
