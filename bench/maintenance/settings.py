"""What a run measures, and the sizes that follow from it."""
import dataclasses
from pathlib import Path

MIB = 1 << 20
GIB = 1 << 30
OBJECT_BYTES = 12_000  # the average of bench/objects.c


@dataclasses.dataclass(frozen=True)
class Program:
    name: str
    command: list[str]
    is_pintle: bool
    is_this_build: bool
    has_settings_of_up: bool = False


@dataclasses.dataclass(frozen=True)
class Settings:
    """The options of bench/housekeeping, whose --help explains them."""
    build: Path
    directory: Path
    data_mib: int
    history_mib: int
    memory_mib: int
    members: int
    values: str
    file_ratio: float
    update_mb_per_second: float
    compaction_seconds: float
    steady_seconds: float
    warm_up_seconds: float
    job_seconds: int
    scrub_bytes_per_second: int | None

    @property
    def objects(self) -> int:
        return self.data_mib * MIB // OBJECT_BYTES

    @property
    def old_versions(self) -> int:
        return self.history_mib * MIB // OBJECT_BYTES

    @property
    def puts_per_second(self) -> int:
        return max(1, round(self.update_mb_per_second * 1e6 / OBJECT_BYTES))

    @property
    def values_bytes(self) -> int:
        """With the updates of two periods, which is the most that periodic compactions leave."""
        return ((self.data_mib + self.history_mib) * MIB
                + int(2e6 * self.update_mb_per_second * self.compaction_seconds))

    @property
    def quota_bytes(self) -> int:
        return 3 * self.values_bytes + 2 * GIB

    def disk_bytes(self, copies: int) -> int:
        """For each member's store and log, and for `copies` more stores that a job makes."""
        return int((self.members + copies) * self.values_bytes * self.file_ratio
                   + self.members * GIB)
