"""The seed of a test run: PINTLE_SEED, or else a number that comes from the commit.

Importing this module seeds `random`. As a program it prints the seed.
"""
import os
import random
import subprocess


def from_commit():
    """Outside a clone there is no commit, and the seed is 1."""
    done = subprocess.run("git rev-parse HEAD", shell=True, capture_output=True, text=True,
                          cwd=os.path.dirname(os.path.abspath(__file__)))
    return int(done.stdout[:10], 16) + 1 if done.returncode == 0 else 1


SEED = int(os.environ.get("PINTLE_SEED") or from_commit())
random.seed(SEED)

if __name__ == "__main__":
    print(SEED)
