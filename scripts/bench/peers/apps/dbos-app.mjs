import { addr, isWorker, poolSize, produceRuns, runChild, runSteps, shape, verify } from "./workload.mjs";

if (isWorker) {
	setInterval(() => {}, 60_000); // DBOS runs a workflow in the process that calls it
} else {
	const { DBOS } = await import("@dbos-inc/dbos-sdk");
	const steps = DBOS.registerWorkflow((payload) => runSteps(payload, (name, fn) => DBOS.runStep(fn, { name })), { name: "steps" });
	const child = DBOS.registerWorkflow(runChild, { name: "child" });
	const runParent = async (payloads) => verify(payloads[0], await Promise.all(payloads.map((payload) => child(payload))));
	const parent = DBOS.registerWorkflow(runParent, { name: "parent" });
	DBOS.setConfig({
		name: "bench",
		applicationVersion: "1",
		systemDatabaseUrl: addr,
		systemDatabasePoolSize: poolSize,
		logLevel: "warn",
		enableOTLP: false,
		tracingEnabled: false,
		runAdminServer: false,
	});
	await DBOS.launch();
	await produceRuns(shape.FanOut ? parent : steps);
}
