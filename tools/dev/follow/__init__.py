"""The parts of the commands in tools/follow."""
