"""The notebooks that readers have from versions 0.5.0 and 0.6.0 keep working."""

import pytest

from minikafka.tutorials.workshop import check

RIGHT = {
    "8.3": lambda old, new: sum(map(int.__eq__, old, new)),
    "9.2": lambda own, other: (other[-1:], len(other)) >= (own[-1:], len(own)),
    "10.3": lambda replicas, in_sync, alive: min(in_sync & alive, key=replicas.index, default=None),
}
WRONG = {
    "8.3": [
        lambda old, new: min(len(old), len(new)),
        lambda old, new: min(len(old), sum(each <= old[-1] for each in new)),
        lambda old, new: next((n for n, it in enumerate(new) if old[n : n + 1] != [it]), None),
    ],
    "9.2": [
        lambda own, other: len(other) >= len(own),
        lambda own, other: other[-1:] >= own[-1:],
        lambda own, other: other[-1:] >= own[-1:] and len(other) >= len(own),
        lambda own, other: (other[-1:], len(other)) > (own[-1:], len(own)),
        lambda own, other: other >= own,
    ],
    "10.3": [
        lambda replicas, in_sync, alive: next(each for each in replicas if each in alive),
        lambda replicas, in_sync, alive: next(each for each in replicas if each in in_sync),
        lambda replicas, in_sync, alive: min(in_sync & alive or alive, key=replicas.index),
        lambda replicas, in_sync, alive: min(in_sync & alive, default=None),
    ],
}


@pytest.mark.parametrize("exercise", RIGHT)
def test_a_replaced_exercise_is_still_checked(exercise: str, capsys: pytest.CaptureFixture[str]):
    check(exercise, RIGHT[exercise])
    assert capsys.readouterr().out == "Right.\n"
    for answer in (*WRONG[exercise], lambda *_: None):
        check(exercise, answer)
        assert "\nHint: " in capsys.readouterr().out
