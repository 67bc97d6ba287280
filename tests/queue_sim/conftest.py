"""Turns off logging, as for all simulations."""

from ..sim.quiet import quiet as quiet
