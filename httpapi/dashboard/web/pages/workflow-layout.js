// Computes the layout of a workflow graph. Each step appears below the steps that it depends on.
// Parallel steps appear side by side, and nested steps appear inside their parent.
//
// The dagre library lays out each list of sibling steps separately. This file then places each of
// those layouts inside the box of the parent step.

import * as dagre from "../vendor/lazy/dagre.mjs";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * @typedef {Api<"WorkflowStep">} Step
 *
 * @typedef {{step: Step, x: number, y: number, width: number, height: number, group: boolean}} Box
 * @typedef {{x: number, y: number, text: string}} Label
 * @typedef {{from: string, to: string, path: string}} Line
 * @typedef {{width: number, height: number, boxes: Box[], labels: Label[], lines: Line[]}} Layout
 *
 * @typedef {{width: number, height: number, place: (x: number, y: number, to: Layout) => void}} LayoutBlock
 */

/** The width of a step's box, in pixels. */
const width = 180;
const gap = { x: 16, y: 30 };
const inset = 12;
const groupHeaderHeight = 46;
const labelHeight = 20;

/**
 * @param {Step[]} steps
 * @returns {Layout}
 */
export function layout(steps) {
  /** @type {Map<string, Step[]>} */
  const within = new Map();
  for (const s of steps) {
    const key = s.parent ?? (s.finally ? "\0finally" : "");
    within.set(key, [...(within.get(key) ?? []), s]);
  }
  const first = layoutSteps(within.get("") ?? [], within);
  const last = layoutSteps(within.get("\0finally") ?? [], within);
  /** @type {Layout} */
  const all = { width: Math.max(first.width, last.width), height: first.height, boxes: [], labels: [], lines: [] };
  first.place((all.width - first.width) / 2, 0, all);
  if (last.height) {
    const y = first.height + (first.height ? gap.y : 0);
    all.labels.push({ x: (all.width - last.width) / 2, y, text: "Finally" });
    last.place((all.width - last.width) / 2, y + labelHeight, all);
    all.height = y + labelHeight + last.height;
  }
  return all;
}

/**
 * Lays out one step and any steps nested in it.
 * @param {Step} step
 * @param {Map<string, Step[]>} within
 * @returns {LayoutBlock}
 */
function layoutStep(step, within) {
  const inner = within.get(step.id);
  if (!inner) {
    const height = 50;
    return {
      width,
      height,
      place: (x, y, to) => void to.boxes.push({ step, x, y, width, height, group: false }),
    };
  }
  const names = [...new Set(inner.map((s) => s.branch ?? ""))];
  const named = names.length > 1 || names[0] !== "";
  const branches = names.map((name) => ({
    name,
    part: layoutSteps(
      inner.filter((s) => (s.branch ?? "") === name),
      within,
    ),
  }));
  const sum = branches.reduce((w, b) => w + b.part.width, 0) + gap.x * (branches.length - 1);
  const most = Math.max(...branches.map((b) => b.part.height));
  const top = groupHeaderHeight + (named ? labelHeight : 0);
  const box = { width: sum + inset * 2, height: top + most + inset };
  return {
    ...box,
    place: (x, y, to) => {
      to.boxes.push({ step, x, y, ...box, group: true });
      let at = x + inset;
      for (const { name, part } of branches) {
        if (named) to.labels.push({ x: at, y: y + groupHeaderHeight - 2, text: name });
        part.place(at, y + top, to);
        at += part.width + gap.x;
      }
    },
  };
}

/**
 * Lays out sibling steps according to their dependencies.
 * @param {Step[]} steps
 * @param {Map<string, Step[]>} within
 * @returns {LayoutBlock}
 */
function layoutSteps(steps, within) {
  if (!steps.length) return { width: 0, height: 0, place: () => {} };
  const graph = new dagre.graphlib.Graph().setGraph({ nodesep: gap.x, ranksep: gap.y });
  // Add a prefix to each step ID before passing it to dagre. The library uses the IDs as keys of
  // plain objects. Without the prefix, an ID such as "constructor" would collide with an inherited
  // property.
  const key = (/** @type {string} */ id) => "step " + id;
  const parts = new Map(steps.map((s) => [s.id, layoutStep(s, within)]));
  const edges = steps.flatMap((s) => (s.needs ?? []).filter((id) => parts.has(id)).map((from) => ({ from, to: s.id })));
  for (const [id, part] of parts) graph.setNode(key(id), { width: part.width, height: part.height });
  for (const e of edges) graph.setEdge(key(e.from), key(e.to), {});
  dagre.layout(graph);
  return {
    width: graph.graph().width,
    height: graph.graph().height,
    place: (left, top, to) => {
      for (const [id, part] of parts) {
        const { x, y } = graph.node(key(id));
        part.place(left + x - part.width / 2, top + y - part.height / 2, to);
      }
      for (const e of edges) {
        const [a, b] = [graph.node(key(e.from)), graph.node(key(e.to))];
        const bends = graph.edge(key(e.from), key(e.to)).points.slice(1, -1);
        const points = [
          { x: a.x, y: a.y + a.height / 2 },
          ...(bends.length > 1 ? bends : []),
          { x: b.x, y: b.y - b.height / 2 },
        ];
        to.lines.push({ ...e, path: curvePath(points.map((p) => ({ x: left + p.x, y: top + p.y }))) });
      }
    },
  };
}

/**
 * Returns an SVG path for a smooth curve through the points. The curve's tangent is vertical at
 * each point.
 * @param {{x: number, y: number}[]} points
 */
const curvePath = (points) =>
  points
    .map(({ x, y }, i) => {
      const from = points[i - 1];
      return from ? `C${from.x} ${(from.y + y) / 2} ${x} ${(from.y + y) / 2} ${x} ${y}` : `M${x} ${y}`;
    })
    .join("");
