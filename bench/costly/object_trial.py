"""Plays one scene of object_scenes.py on a new `pintle-kube server`, and judges two sizes of it."""
import argparse
import re
import time
from collections.abc import Iterator
from http.client import HTTPException

from costly.object_scenes import SCENES
from costly.outcome import Outcome
from costly.verdicts import GROWTH_MAX, Finding, mishaps, steep_growth
from kube.planes import SERVER, Failure, Plane
from ports import free_port  # type: ignore

LONGEST_TURN = "pintle_loop_longest_turn_cpu_seconds"
TURN_MS_MAX = 250
NOISE_MIB = 8  # a smaller rise of the peak says more about the allocator than about the scene


def longest_turns_ms(plane: Plane) -> dict[str, float]:
    """By loop, in CPU time, since the server's start."""
    found = re.findall(rf'(?m)^{LONGEST_TURN}{{loop="([^"]+)"}} (\S+)',
                       plane.request("GET", "/metrics"))
    if not found:
        raise Failure(f"/metrics has no {LONGEST_TURN}, so the turns cannot be judged")
    return {loop: 1000 * float(seconds) for loop, seconds in found}


def measure(plane: Plane, name: str, size: int, rests: bool) -> Outcome:
    plane.start_control(controllers=True)
    plane.request("POST", "/api/v1/namespaces/default/serviceaccounts",
                  {"metadata": {"name": "default"}})
    action = SCENES[name](plane, size)
    if rests:
        plane.rest()
    plane.reset_peak()
    mib, cpu_s, began = plane.memory_mib(), plane.cpu_seconds(), time.monotonic()
    action()
    seconds = time.monotonic() - began
    if rests:
        plane.rest()
    return Outcome(size, seconds=seconds, cpu_ms=1000 * (plane.cpu_seconds() - cpu_s),
                   extra_mib=plane.memory_mib("VmHWM") - mib, turn_ms=longest_turns_ms(plane))


def play(arguments: argparse.Namespace, name: str, size: int, rests: bool = True) -> Outcome:
    """The turns of the preparation are judged too. Without `rests`, the other
    figures may include a part of the preparation and lack the end of the action."""
    ports = [f"--controller-manager-port={free_port()}", f"--scheduler-port={free_port()}"]
    try:
        with Plane(SERVER, arguments, ports) as plane:
            return measure(plane, name, size, rests)
    except (Failure, OSError, HTTPException) as error:
        return Outcome(size, measured=False, failure=str(error)[:200])


def judge(small: Outcome, large: Outcome) -> Iterator[Finding]:
    for outcome in small, large:
        yield from mishaps(outcome)
        for loop, ms in outcome.turn_ms.items():
            if ms > TURN_MS_MAX:
                yield Finding(True, f"at {outcome.count:,}, a turn of the {loop} loop took "
                                    f"{ms:,.0f} ms")
    if small.measured and large.measured:
        yield from steep_growth(small, large)
        if large.extra_mib > GROWTH_MAX * max(small.extra_mib, NOISE_MIB):
            yield Finding(True, f"the extra memory grew from {small.extra_mib:,.0f} to "
                                f"{large.extra_mib:,.0f} MiB")
