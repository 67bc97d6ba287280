// Lets the language switch lead to the section that is on screen. languages.py marks the headings.

document.querySelector("a.language-switch")?.addEventListener("click", ({ currentTarget: link }) => {
  const top = (heading) => heading.getBoundingClientRect().top;
  const headings = [...document.querySelectorAll("[data-counterpart]")];
  // A link to one of the last sections cannot scroll its heading to the top.
  const linked = headings.find((each) => each.matches(":target") && top(each) > 0 && top(each) < innerHeight);
  const current = linked ?? (scrollY > 0 ? headings.findLast((each) => top(each) < innerHeight / 4) : null);
  link.hash = current?.dataset.counterpart ?? "";
});
