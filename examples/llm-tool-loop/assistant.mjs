import { defineTask } from "@orrery-io/sdk";
import { generateText, isStepCount, tool, wrapLanguageModel } from "ai";
import { z } from "zod";

export const assist = defineTask("assist");
export const refund = defineTask("refund", { maxAttempts: 1 });

export function assistWith(model, shop) {
	return async (job) => {
		const { text } = await generateText({
			model: durableModel(job, model),
			tools: durableTools(job, shop),
			prompt: job.payload,
			stopWhen: isStepCount(100),
			maxRetries: 0, // each step has its own retries
		});
		return text;
	};
}

/** Records each reply, so that a replay requests the same tool calls with the same IDs. */
function durableModel(job, model) {
	let turn = 0;
	async function generate(params, abortSignal) {
		const { content, finishReason, usage, warnings } = await model.doGenerate({ ...params, abortSignal });
		return { content, finishReason, usage, warnings };
	}
	const wrapGenerate = ({ params }) => job.step(`model ${++turn}`, ({ signal }) => generate(params, signal), { timeout: "2m" });
	return wrapLanguageModel({ model, middleware: { specificationVersion: "v4", wrapGenerate } });
}

function durableTools(job, shop) {
	const lookup = (description, find) =>
		tool({
			description,
			inputSchema: z.object({ product: z.string() }),
			execute: ({ product }, { toolCallId }) => job.step(`lookup ${toolCallId}`, ({ signal }) => find(product, signal), { timeout: "10s" }),
		});

	return {
		findOrder: lookup("Find the customer's order of a product", shop.findOrder),
		findWarranty: lookup("Check a product's warranty", shop.findWarranty),
		refund: tool({
			description: "Refund an order",
			inputSchema: z.object({ id: z.number(), total: z.number() }),
			async execute(order, { toolCallId }) {
				const approved = await job.waitFor(`approval ${toolCallId}`, `approve-${toolCallId}`, { timeout: "2d" });
				if (approved !== true) {
					throw new Error("a reviewer declined");
				}
				return job.invoke(`refund ${toolCallId}`, refund, order);
			},
		}),
	};
}
