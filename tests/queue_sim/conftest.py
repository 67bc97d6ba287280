"""Turns off logging, as for all simulations."""

from ..sim.conftest import quiet as quiet
