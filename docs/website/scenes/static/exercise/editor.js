// A text area with line numbers, which indents Python.

const INDENT = "    ";

export class Editor {
  #area;
  #numbers;
  /** After Escape, Tab leaves the editor, so that it is not a trap for the keyboard. */
  #isLeaving = false;

  constructor(element, { onChange, onSubmit }) {
    [this.#numbers, this.#area] = element.children;
    this.#area.oninput = () => {
      this.#number();
      onChange(this.text);
    };
    this.#area.onscroll = () => { this.#numbers.scrollTop = this.#area.scrollTop; };
    this.#area.onkeydown = (event) => this.#press(event, onSubmit);
  }

  get text() {
    return this.#area.value;
  }

  set text(text) {
    const { scrollTop } = this.#area;
    Object.assign(this.#area, { value: text, scrollTop });
    this.#number();
  }

  /** Scroll to the first line that has these words. */
  scrollTo(words) {
    const line = this.text.split("\n").findIndex((each) => each.includes(words));
    this.#area.scrollTop = line * parseFloat(getComputedStyle(this.#area).lineHeight);
  }

  /** Replace the whole text, in a way that the reader can undo. */
  replace(text) {
    this.#area.focus();
    this.#area.select();
    type(text);
  }

  #number() {
    this.#numbers.textContent = this.text.split("\n").map((_, index) => index + 1).join("\n");
  }

  #press(event, onSubmit) {
    const { key } = event;
    const wasLeaving = this.#isLeaving;
    if (key !== "Shift") this.#isLeaving = key === "Escape";
    if (event.isComposing || !(key === "Enter" || (key === "Tab" && !wasLeaving))) return;
    event.preventDefault();
    const line = this.text.slice(0, this.#area.selectionStart).split("\n").at(-1);
    if (key === "Tab") this.#indent(line.length, event.shiftKey);
    else if (event.ctrlKey || event.metaKey) onSubmit();
    else type(`\n${line.match(/^ */)[0]}${line.trimEnd().endsWith(":") ? INDENT : ""}`);
  }

  #indent(column, isBack) {
    const { selectionStart, selectionEnd } = this.#area;
    const start = selectionStart - column;
    const before = this.text.slice(start, selectionEnd);
    const after = isBack ? before.replace(/^ {1,4}/gm, "") : INDENT + before.replace(/\n(?=.)/g, `\n${INDENT}`);
    if (after === before) return;
    this.#area.selectionStart = start;
    type(after);
    if (selectionStart < selectionEnd) this.#area.selectionStart = start;
  }
}

/** Replace the selection. No newer API keeps the browser's undo history. */
function type(text) {
  document.execCommand(text ? "insertText" : "delete", false, text);
}
