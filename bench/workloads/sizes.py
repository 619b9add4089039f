"""Draws the sizes and keys of a run from its seed."""
import random
import string
from dataclasses import dataclass

SPREAD = 0.1  # of a size around the nominal one


@dataclass(frozen=True)
class Sizes:
    seed: int
    seconds: float
    scale: float  # of the numbers of keys and leases

    def of(self, name: str) -> "Draw":
        """A row's sizes do not depend on the subject, the round or the other selected rows."""
        return Draw(random.Random(f"{self.seed}/{name}"), self.scale)


@dataclass(frozen=True)
class Draw:
    source: random.Random
    scale: float

    def size(self, nominal: float) -> int:
        return round(nominal * self.source.uniform(1 - SPREAD, 1 + SPREAD))

    def count(self, nominal: int) -> int:
        return max(min(nominal, 1), self.size(nominal * self.scale))

    def prefix(self) -> str:
        letters = self.source.choices(string.ascii_lowercase, k=self.source.randint(8, 16))
        return f"/registry/{''.join(letters)}/"

    def seed(self) -> int:
        return self.source.getrandbits(63)
