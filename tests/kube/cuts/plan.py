"""Draws the power cuts in the life of one cluster from a seed.

A moment is a number of writes to the disk, so it depends little on the speed of the machine.
"""
import random
from typing import NamedTuple

# Roughly how many writes each activity makes. A later moment means "as soon as it has ended".
WRITES = {"up": 900, "join": 600, "pull": 300, "start": 200, "stop": 150, "renewal": 40,
          "boot": 700}
STRETCHES = 1000, 1, 1, 1, 2  # of the moments, by seed, so that the ends are reached in any case
BOOT_CUTS = 3  # in a life
# What is synced just before a cut: nothing, the file system's journal, or an object and a file
# in a volume, while further ones are on their way.
LAST_SYNCS = "nothing", "journal", "data"


class Cut(NamedTuple):
    activity: str
    moment: int
    last_sync: str


class Row(NamedTuple):
    """Cuts with no rest between them. The activity and the moments are those of the first host."""
    hosts: str
    cuts: list[Cut]

    def __str__(self):
        return f"{' and '.join(self.hosts)}: " + ", then ".join(
            f"{cut.activity} at write {cut.moment} ({cut.last_sync} synced)" for cut in self.cuts)


def rows(seed):
    """Host a founds the cluster, and b joins it. The renewal is last, because it moves the clocks,
    and containerd does not follow the rig's clock."""
    draw, stretch = random.Random(seed), STRETCHES[seed % len(STRETCHES)]

    def cut(activity):
        return Cut(activity, stretch * draw.randint(1, WRITES[activity]), draw.choice(LAST_SYNCS))

    later = [*draw.sample(["pull", "pull", "start", "stop"], 4), "renewal"]
    life = [Row("a", [cut("up")]), Row(draw.choice(["b", "b", "ba"]), [cut("join")]),
            *(Row(draw.choice(["a", "a", "b", "b", "ab", "ba"]), [cut(each)]) for each in later)]
    for row in draw.choices(life, k=BOOT_CUTS):
        row.cuts.append(cut("boot"))
    return life
