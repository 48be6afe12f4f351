const tsconfig = { isolatedModules: true, module: "commonjs", target: "es2025" };
const projects = {
	node: { resetModules: true, restoreMocks: true },
	jsdom: { testEnvironment: "jsdom", fakeTimers: { enableGlobally: true } },
	automock: { automock: true, unmockedModulePathPatterns: ["node_modules/@orrery-io/sdk/", "app\\.ts$"] },
};

module.exports = {
	testTimeout: 30_000,
	projects: Object.entries(projects).map(([displayName, options]) => ({
		displayName,
		transform: { "\\.ts$": ["ts-jest", { tsconfig }] },
		...options,
	})),
};
