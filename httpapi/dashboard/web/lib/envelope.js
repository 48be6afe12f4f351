// Reads the response to a request with "Prefer: keep-alive". A slow response arrives in an envelope,
// whose body is any number of newlines and then the actual response.

/**
 * Returns the response inside an envelope, or any other response unchanged. Throws if the envelope is incomplete.
 * @param {Response} response
 */
export async function unwrapEnvelope(response) {
  if (response.headers.get("Content-Type") !== "message/http") return response;
  const message = await response.blob();
  const headerLimit = 1 << 16;
  // This encoding has one character for each byte.
  const start = new TextDecoder("latin1").decode(await message.slice(0, headerLimit).arrayBuffer());
  const match = /^\n*HTTP\/1\.1 (\d+).*\r\n((?:.+\r\n)*)\r\n/.exec(start);
  if (!match) throw new Error("the response is incomplete");
  const headers = new Headers();
  for (const [, name = "", value = ""] of (match[2] ?? "").matchAll(/^(.+?): (.*)/gm)) headers.append(name, value);
  const body = message.slice(match[0].length);
  if (body.size < Number(headers.get("Content-Length"))) throw new Error("the response is incomplete");
  return new Response(body.size ? body : null, { status: Number(match[1]), headers });
}
