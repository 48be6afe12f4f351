// The agent's tool loop. Each model call and each tool call is a durable step.

import { Agent, defineTask, JobError, type RunningJob } from "@orrery-io/sdk";

import type { Message, Model, ToolCall } from "./model.mts";

export const chat = defineTask<string, string>("chat");
const permit = defineTask<null, void>("permit");

const maxTurns = 20;
const maxReplyTokens = 500;
/** All conversations share this budget of tokens. */
const tokenBudget = { key: "model-tokens", n: 60_000, per: "1m", burst: 10_000 };

/** Pass `key` to a real service, so that a repeated call has no second effect. */
const tools: Record<ToolCall["tool"], { needsApproval: boolean; run(input: string, key: string): string }> = {
	findOrder: { needsApproval: false, run: (product) => `Order 42: one ${product} for $30.` },
	refund: { needsApproval: true, run: (order) => `Order ${order} has been refunded.` },
};

export function createAgent(model: Model, addrs: string[]): Agent {
	return new Agent({ addrs }).handle(chat, (job) => converse(job, model)).handle(permit, () => {});
}

async function converse(job: RunningJob<string>, model: Model): Promise<string> {
	const messages: Message[] = [{ role: "user", text: job.payload }];
	await job.send({ role: "user", text: job.payload });

	for (let turn = 1; turn <= maxTurns; turn++) {
		// The child does nothing, but it cannot start until the budget has enough tokens.
		const rate = [{ ...tokenBudget, units: estimateTokens(messages) }];
		await job.invoke(`permit ${turn}`, permit, null, { job: { rate } });

		const reply = await job.step(`model ${turn}`, ({ signal }) => streamReply(job, model(messages, signal)));
		if (!reply.call) {
			return reply.text;
		}
		messages.push(reply, { role: "tool", text: await callTool(job, turn, reply.call) });
	}
	throw new JobError(`the model has not finished after ${maxTurns} turns`, { permanent: true });
}

function estimateTokens(messages: Message[]): number {
	const charactersPerToken = 4;
	return Math.ceil(JSON.stringify(messages).length / charactersPerToken) + maxReplyTokens;
}

async function streamReply(job: RunningJob, parts: ReturnType<Model>): Promise<Message> {
	const reply: Message = { role: "assistant", text: "" };
	await job.send({ role: "assistant", text: "" });
	for await (const part of parts) {
		if (typeof part === "string") {
			reply.text += part;
			await job.send({ text: part });
		} else {
			reply.call = part;
		}
	}
	return reply;
}

async function callTool(job: RunningJob, turn: number, { tool, input }: ToolCall): Promise<string> {
	let isAllowed = true;
	if (tools[tool].needsApproval) {
		await job.send({ role: "question", text: `May I run ${tool}(${input})?` });
		isAllowed = (await job.waitFor(`approval ${turn}`, `approval-${turn}`, { timeout: "2d" })) === true;
	}

	return job.step(`tool ${turn}`, async ({ key }) => {
		const text = isAllowed ? tools[tool].run(input, key) : "The request was declined.";
		await job.send({ role: "tool", text });
		return text;
	});
}
