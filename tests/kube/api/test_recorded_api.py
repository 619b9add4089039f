"""All recorded answers of a real API server, over the store in the server's own process."""
import os

from rigs.harness import HERE

if __name__ == "__main__":
    os.execv(f"{HERE}/replay", ["replay", "--members=0", "--jobs=3", "--wait=30", "*"])
