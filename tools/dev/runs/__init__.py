"""The table of runs, and what tools/test and tools/soak do with it."""
