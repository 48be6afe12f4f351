import { MockLanguageModelV4 } from "ai/test";

/** Returns a model that follows a script. Replace it with your provider's model. */
export function fakeModel() {
	return new MockLanguageModelV4({
		async doGenerate({ prompt }) {
			const content = reply(prompt.at(-1));
			const finishReason = { unified: content[0].type === "text" ? "stop" : "tool-calls" };
			return { content, finishReason, usage: { inputTokens: {}, outputTokens: {} }, warnings: [] };
		},
	});
}

const call = (toolCallId, toolName, input) => ({ type: "tool-call", toolCallId, toolName, input: JSON.stringify(input) });

function reply({ role, content }) {
	if (role === "user") {
		return [call("1", "findOrder", { product: "lamp" }), call("2", "findWarranty", { product: "lamp" })];
	}

	const failure = content.find(({ output }) => output.type === "error-text");
	if (failure) {
		return [{ type: "text", text: `Sorry, ${failure.output.value}.` }];
	}

	const [{ toolName, output }] = content;
	return [toolName === "refund" ? { type: "text", text: `I have refunded $${output.value.refunded}.` } : call("3", "refund", output.value)];
}
