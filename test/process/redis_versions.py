# SPDX-License-Identifier: Apache-2.0
"""Quipu follows Redis 7.2, but Debian 12 has 7.0. These helpers let a test compare with either."""
import re
from decimal import Decimal
from typing import Sequence

DOUBLE = re.compile(rb"(\$\d+\r\n|,)(-?\d[\d.e+-]*)\r\n")


def print_double(number: float) -> bytes:
    """A finite double with the digits of Python's repr, in the notation of Redis 7.2."""
    if abs(number) <= 2 ** 62 and number.is_integer():
        return b"%.0f" % number
    shortest = Decimal(repr(number)).normalize()
    places = -int(shortest.as_tuple().exponent)
    is_plain = places >= -7 if places <= 0 else places <= 6 or abs(shortest.adjusted()) <= 3
    return format(shortest, "f" if is_plain else "e").encode()


def with_short_doubles(reply: bytes) -> bytes:
    """Rewrites the numbers that Redis 7.0 has printed with 17 digits."""
    def rewrite(match: re.Match) -> bytes:
        if not re.fullmatch(rb"-?\d+(\.\d+)?(e[+-]\d\d\d?)?", match[2]) or b"%.17g" % float(match[2]) != match[2]:
            return match[0]
        text = print_double(float(match[2]))
        return b"%s%s\r\n" % (b"," if match[1] == b"," else b"$%d\r\n" % len(text), text)
    return DOUBLE.sub(rewrite, reply)


def differs_in_redis_70(command: Sequence[str]) -> bool:
    """Whether Redis 7.0 answers it differently, apart from doubles. None of these changes any data."""
    name = command[0].upper()
    return (name in ("ZRANK", "ZREVRANK") and len(command) > 3
            or tuple(command[:2]) == ("COMMAND", "GETKEYS") and len(command) == 3
            or name == "EVAL" and len(command) > 1 and any(call in command[1] for call in ("set_repl()", "'wait'")))
