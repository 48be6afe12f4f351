const projects = {
	msw: { pool: "forks", setupFiles: "msw.ts", restoreMocks: true },
	"happy-dom": { pool: "threads", environment: "happy-dom", setupFiles: "setup.ts" },
	jsdom: { pool: "vmThreads", environment: "jsdom", setupFiles: "setup.ts" },
};

export default {
	test: {
		projects: Object.entries(projects).map(([name, options]) => ({
			test: { name, globals: true, testTimeout: 30_000, ...options },
		})),
	},
};
