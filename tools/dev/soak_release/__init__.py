"""The parts of `tools/soak release`."""
