"""Converts the numbers of JSON to the types float and double of Avro and Protobuf. PURE."""

import math
import struct
from decimal import Decimal
from typing import Final

LAYOUTS: Final = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}


def nearest(name: str, value: int | Decimal) -> float:
    """Return the nearest "float" or "double", since few fractions have an exact one.

    Raises ValueError if that is another number: infinity, zero, or a whole number with other digits
    than those that were written out, as for a long id.
    """
    exact, layout = Decimal(value), LAYOUTS[name]
    try:
        (stored,) = layout.unpack(layout.pack(float(exact)))
    except OverflowError:
        stored = math.copysign(math.inf, exact)
    if math.isinf(stored) or (exact and not stored) or _loses_digits(exact, stored):
        raise ValueError(f"the type {name} would store {value!s:.50} as {stored}")
    return stored


def _loses_digits(exact: Decimal, stored: float) -> bool:
    """Zeros at the end do not count, because programs print 1e20 with all of them."""
    if "E" in str(exact) or exact != int(exact):
        return False
    digits = str(int(exact))
    last_place = 10 ** (len(digits) - len(digits.rstrip("0")))
    return abs(int(stored) - int(exact)) >= last_place and Decimal(repr(stored)) != exact
