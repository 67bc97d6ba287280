"""Draw the picture at the top of each chapter: `python -m tests.tutorials.figures`.

These pictures are files, so that a reader sees them before running a cell.
"""

from minikafka.tutorials.support import pictures
from minikafka.tutorials.support.course_copy import LANGUAGES
from minikafka.tutorials.support.language import translated_svg

BROKEN_CONSUMER = [
    (0, 0, "renames a field"),
    (0, 1, "record in the new format"),
    (1, 2, "the same bytes"),
    (2, 2, "cannot find its field"),
]


def main() -> None:
    """Write figures/00.svg and so on, in both languages."""
    figures = [
        pictures.show_overview(),
        *map(pictures.show_system, pictures.PARTS),
        pictures.show_sequence(["producer", "broker", "consumer"], BROKEN_CONSUMER),
        pictures.show_problems(),
    ]
    for chapter, svg in enumerate(map(pictures.as_svg, figures)):
        for language, folder in LANGUAGES.items():
            file = folder / f"figures/{chapter:02}.svg"
            file.write_text(translated_svg(svg, language), encoding="utf-8")


if __name__ == "__main__":
    main()
