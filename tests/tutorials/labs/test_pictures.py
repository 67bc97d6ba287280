"""The pictures of the labs."""

from pathlib import Path

import pytest
from matplotlib.image import imread

from minikafka.tutorials.labs import lessons, pictures

from .recorded import recorded

pytestmark = pytest.mark.slow


def test_the_caption_of_a_narrow_picture_is_not_cut(tmp_path: Path):
    results = [each for each in recorded("workers") if each.kind == "waiting"]
    png, _ = pictures.draw_workers(results, lessons.workers(results), tmp_path / "workers")
    pixels = imread(png)
    for edge in (pixels[:, 0], pixels[:, -1], pixels[-1]):
        assert edge.min() == 1  # white
