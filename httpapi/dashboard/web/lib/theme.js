// The color theme: light, dark or the system default.

import { effect, loadPreference, savePreference, signal } from "./ui.js";

/** @typedef {"system" | "light" | "dark"} Theme */

export const theme = signal(/** @type {Theme} */ (loadPreference("theme", "system")));

effect(() => {
  savePreference("theme", theme.value);
  if (theme.value === "system") delete document.documentElement.dataset["theme"];
  else document.documentElement.dataset["theme"] = theme.value;
});

const darkQuery = matchMedia("(prefers-color-scheme: dark)");
const systemIsDark = signal(darkQuery.matches);
darkQuery.addEventListener("change", () => (systemIsDark.value = darkQuery.matches));

export const isDark = () => theme.value === "dark" || (theme.value === "system" && systemIsDark.value);

export const toggleTheme = () => (theme.value = isDark() ? "light" : "dark");
