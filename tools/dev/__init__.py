"""What the commands for developers in tools are made of."""
