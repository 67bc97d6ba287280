"""Turns off logging, because thousands of simulated starts would fill the output."""

from .quiet import quiet as quiet
