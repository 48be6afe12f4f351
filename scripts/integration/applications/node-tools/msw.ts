import { http, passthrough } from "msw";
import { setupServer } from "msw/node";

const server = setupServer(http.all(/\/\/127\.0\.0\.1:/, passthrough));
beforeAll(() => server.listen({ onUnhandledFrame: "error" }));
afterAll(() => server.close());
