// A stand-in for a language model. Replace it with a function that calls your provider.

import { setTimeout as sleep } from "node:timers/promises";

export interface ToolCall {
	tool: "findOrder" | "refund";
	input: string;
}

export interface Message {
	role: "user" | "assistant" | "tool";
	text: string;
	call?: ToolCall;
}

/** Streams a reply: the tokens of its text, and then at most one tool call. */
export type Model = (messages: Message[], signal: AbortSignal) => AsyncIterable<string | ToolCall>;

/** Follows a script, at 20 tokens a second. */
export const standInModel: Model = async function* (messages, signal) {
	const { text, call } = scriptedReply(messages);
	for (const token of text.split(/(?<= )/)) {
		await sleep(50, undefined, { signal });
		yield token;
	}
	if (call) {
		yield call;
	}
};

function scriptedReply(messages: Message[]): Omit<Message, "role"> {
	const toolResult = messages.at(-1)?.text;
	switch (messages.at(-2)?.call?.tool) {
		case undefined:
			return {
				text: "I am sorry to hear that. Let me look up your order.",
				call: { tool: "findOrder", input: "lamp" },
			};
		case "findOrder":
			return { text: "Your order is still under warranty, so I can refund it.", call: { tool: "refund", input: "42" } };
		case "refund":
			return {
				text: `Here is the outcome of your request. ${toolResult} Is there anything else that I can do for you?`,
			};
	}
}
