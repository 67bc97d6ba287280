// The browser's storage. Where the reader has blocked it, values last until the page is closed.

export const local = open("localStorage");
export const session = open("sessionStorage");

function open(name) {
  const unsaved = new Map();
  return {
    /** Return the text with this key, or null. */
    get(key) {
      try {
        return globalThis[name].getItem(key);
      } catch {
        return unsaved.get(key) ?? null;
      }
    },
    /** Store a text; null removes it. */
    set(key, text) {
      try {
        if (text === null) globalThis[name].removeItem(key);
        else globalThis[name].setItem(key, text);
      } catch {
        unsaved.set(key, text);
      }
    },
  };
}
