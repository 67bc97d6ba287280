"""The offsets of a copied partition. tests/cli/admin has the tests of the whole copy."""

from hypothesis import given
from hypothesis import strategies as st

from minikafka.tasks.admin.copying import NewOffsets


@given(st.sets(st.integers(0, 20)), st.integers(0, 30))
def test_an_offset_is_translated_to_that_of_the_next_copied_record(copied, start):
    offsets = NewOffsets(start)
    for new, old in enumerate(sorted(copied), start):
        offsets.add(old, new)
    for old in range(23):
        assert offsets.translate(old) == start + sum(each < old for each in copied)
