// Finds the frames of Orrery's SDKs in a stack trace from Python, Node.js, Go or .NET.

/**
 * @typedef {object} StackPart
 * @property {string} text
 * @property {number} foldedFrames  The number of frames in the text, or 0 if the text must stay visible.
 */

/**
 * The patterns of each language's frames: any frame, a frame of the SDK, and a frame of the runtime.
 * Python's frames have a "|" margin inside an exception group.
 */
const languages = [
  {
    frame: /^([ |]*)File ".*", line \d+.*(?:\n\1 +\S.*)*/my,
    sdk: /^[ |]*File "[^"]*(?:(?:-packages|sdk.python)[/\\]orrery[/\\]|\borrery[/\\]_(?:agent|celery|client|tasks)[/\\])/,
    runtime: /^[ |]*File "[^"]*[/\\](?:asyncio[/\\]\w+|concurrent[/\\]futures[/\\]\w+|contextlib|threading)\.py"/,
  },
  {
    frame: /^ {4}at .*/my,
    sdk: /@orrery-io[/\\]sdk[/\\]|\bsdk[/\\]node[/\\](?:src|dist)[/\\]/,
    runtime: /[ (]node:|\(<anonymous>\)$/,
  },
  {
    frame: /^\S.*\n\t.*:\d+(?: \+0x\w+)?$/my,
    sdk: /\borrery\/sdk\/go[/@]/,
    runtime: /^(?:created by )?(?:panic\(|(?:runtime|runtime\/debug|reflect|sync)\.)/,
  },
  {
    frame: /^ {3}at .*(?:\r?\n--- End of stack trace from previous location.*)?\r?/my,
    sdk: /^ {3}at Orrery\./,
    runtime: /^ {3}at System\.(?:Runtime|Threading|Reflection)\./,
  },
];

/**
 * Returns the frame that starts at an offset, or else the line.
 * @param {string} stack
 * @param {number} offset
 */
function readEntry(stack, offset) {
  for (const { frame, sdk, runtime } of languages) {
    frame.lastIndex = offset;
    const text = frame.exec(stack)?.[0];
    if (text) return { text, isSdk: sdk.test(text), isRuntime: runtime.test(text) };
  }

  const end = stack.indexOf("\n", offset);
  return { text: stack.slice(offset, end < 0 ? undefined : end), isSdk: false, isRuntime: false };
}

/**
 * Splits a stack trace into visible and folded parts, which give the whole trace if joined with
 * newlines. The runtime's frames are folded only next to those of an SDK.
 * @param {string} stack
 * @returns {StackPart[]}
 */
export function foldStack(stack) {
  /** @type {{texts: string[], isInternal: boolean, hasSdk: boolean}[]} */
  const groups = [];
  for (let offset = 0; offset <= stack.length;) {
    const { text, isSdk, isRuntime } = readEntry(stack, offset);
    offset += text.length + 1;

    const isInternal = isSdk || isRuntime;
    const last = groups.at(-1);
    if (last?.isInternal === isInternal) {
      last.texts.push(text);
      last.hasSdk ||= isSdk;
    } else {
      groups.push({ texts: [text], isInternal, hasSdk: isSdk });
    }
  }

  return groups.map(({ texts, hasSdk }) => ({ text: texts.join("\n"), foldedFrames: hasSdk ? texts.length : 0 }));
}
