"""Tables fit into the terminal without breaking names."""

import pytest

from minikafka.cli.terminal.table import Layout

ROWS = [
    ["TOPIC", "IN SYNC REPLICAS", "WHAT IT IS FOR"],
    ["a-name-of-26-characters-xy", "1,2,3", "orders of the shop"],
    ["주문", "1", "-"],
]


@pytest.mark.parametrize(
    ("room", "lines"),
    [
        (
            100,
            """\
TOPIC                       IN SYNC REPLICAS  WHAT IT IS FOR
a-name-of-26-characters-xy  1,2,3             orders of the shop
주문                        1                 -""",
        ),
        (
            50,
            """\
TOPIC                       IN SYNC   WHAT IT IS
                            REPLICAS  FOR
a-name-of-26-characters-xy  1,2,3     orders of
                                      the shop
주문                        1         -""",
        ),
        (
            30,
            """\
TOPIC
    IN SYNC   WHAT IT IS FOR
    REPLICAS
a-name-of-26-characters-xy
    1,2,3     orders of the
              shop
주문
    1         -""",
        ),
    ],
)
def test_sentences_wrap_first_and_then_whole_columns(room: int, lines: str):
    layout = Layout(ROWS, room)
    assert "\n".join(line for row in ROWS for line in layout.lines(row)) == lines


def test_a_name_longer_than_the_terminal_is_not_broken():
    rows = [["NAME", "COUNT"], ["x" * 30, "1"]]
    assert list(Layout(rows, 20).lines(rows[1])) == ["x" * 30, "    1"]
