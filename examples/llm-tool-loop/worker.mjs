import { Agent } from "@orrery-io/sdk";
import { assist, assistWith, refund } from "./assistant.mjs";
import { fakeModel } from "./model.mjs";

const shop = {
	findOrder: () => ({ id: 42, total: 30 }),
	findWarranty: () => ({ covered: true }),
};

await new Agent({ exitOnStuckHandler: true })
	.handle(assist, assistWith(fakeModel(), shop))
	.handle(refund, (job) => ({ refunded: job.payload.total }))
	.run();
