import { App, Client } from "@orrery-io/sdk";

const client = new Client();

export const welcome = new App().task<{ user: string; at: Date }>("welcome", { retry: { noJitter: true } });

export const signUp = (user: string) => client.enqueue(welcome, { user, at: new Date(0) }, { delay: 5000 });
