// What scenes and exercises need from the browser, and from the page around their frame.

export const canRun = ["WebAssembly", "Worker", "DecompressionStream"].every((each) => globalThis[each]);

/** Take the font and the colours of the page around the frame, and give the frame the height of `main`. */
export function fitIntoPage(main) {
  if (!frameElement) return;
  const { body } = parent.document;
  document.body.style.fontFamily = getComputedStyle(body).fontFamily;
  const apply = () => {
    document.documentElement.dataset.theme = body.dataset.mdColorScheme === "slate" ? "dark" : "light";
  };
  new MutationObserver(apply).observe(body, { attributeFilter: ["data-md-color-scheme"] });
  apply();
  new ResizeObserver(() => frameElement?.style.setProperty("height", `${main.offsetHeight + 1}px`)).observe(main);
}
