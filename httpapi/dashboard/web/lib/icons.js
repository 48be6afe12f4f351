// Icons, defined as stroked SVG paths on a 24×24 grid.

import { html } from "./ui.js";

const paths = {
  overview: "M3 12h4l3-8 4 16 3-8h4",
  jobs: "M4 6h16M4 12h16M4 18h10",
  schedules: "M12 7v5l3 2M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18",
  queues: "M4 5h16v4H4zM4 11h16v4H4zM8 19h8",
  alerts: "M6 16v-5a6 6 0 0 1 12 0v5l2 2H4zM10 21h4",
  dead: "M12 4l9 16H3zM12 10v4M12 17v.5",
  workflows: "M5 4h5v5H5zM14 15h5v5h-5zM7.5 9v5.5a3 3 0 0 0 3 3H14",
  runs: "M7 5l12 7-12 7z",
  agents: "M5 5h14v10H5zM9 19h6M12 15v4M9 9v2M15 9v2",
  settings: "M4 7h10M18 7h2M4 17h2M10 17h10M16 5v4M8 15v4",
  docs: "M5 4h11l3 3v13H5zM9 10h6M9 14h6",
  search: "M11 5a6 6 0 1 0 0 12 6 6 0 0 0 0-12M15.5 15.5L20 20",
  menu: "M4 7h16M4 12h16M4 17h16",
  close: "M6 6l12 12M18 6L6 18",
  sun: "M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8M12 2v2M12 20v2M2 12h2M20 12h2M5 5l1.4 1.4M17.6 17.6L19 19M5 19l1.4-1.4M17.6 6.4L19 5",
  terminal: "M4 5h16v14H4zM8 10l3 2.5L8 15M13 15h3",
  copy: "M9 9h10v10H9zM5 15V5h10",
  check: "M5 12.5l4.5 4.5L19 7.5",
  plus: "M12 5v14M5 12h14",
  columns: "M4 5h16v14H4zM10 5v14M15 5v14",
  star: "M12 4l2.4 5.1 5.6.7-4.1 3.9 1 5.6L12 16.6 7.1 19.3l1-5.6L4 9.8l5.6-.7z",
  down: "M6 9l6 6 6-6",
  user: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20c.8-4 4-5.5 7.5-5.5s6.700 1.500 7.500 5.500",
  dot: "M12 11a1 1 0 1 0 0 2 1 1 0 0 0 0-2",
  minus: "M6 12h12",
  blocked: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16M6.5 17.5l11-11",
  question: "M8 9a4 4 0 1 1 6 3.5c-1.3.7-2 1.3-2 2.5M12 19v.5",
  rewind: "M17 5L5 12l12 7z",
  undo: "M9 5l-5 5 5 5M4 10h11a4.5 4.5 0 0 1 0 9h-3",
  download: "M12 4v11M7.500 11l4.500 4.500 4.500-4.500M5 20h14",
};

/** @typedef {keyof typeof paths} IconName */

/** @param {{name: IconName}} props */
export const Icon = ({ name }) =>
  html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${paths[name]} /></svg>`;
