// Derives the types of a request and its response from the method and the path.

import type { Api, Routes as DocumentedRoutes } from "./api_gen.js";

/** The response of /dashboard/session. */
export interface Session {
  signed_in: boolean;
  name?: string;
  groups?: string[];
  permissions: string[];
  sso: boolean;
  sso_url?: string;
  version: string;
  backup_time?: string;
}

/** The OpenAPI document omits the dashboard's own routes. */
interface Routes extends DocumentedRoutes {
  "GET /dashboard/session": { query: never; body: never; response: Session };
  "PUT /dashboard/session": { query: never; body: { token: string }; response: Session };
  "DELETE /dashboard/session": { query: never; body: never; response: unknown };
}

export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

/** The path patterns that accept a method, such as "/v1/jobs/{id}". */
export type Pattern<M extends Method = Method, Key = keyof Routes> = Key extends `${M} ${infer P}` ? P : never;

/** One value for each parameter of a pattern. */
export type PathValues<P> = P extends `${string}}${infer Rest}` ? [string | number, ...PathValues<Rest>] : [];

declare const pattern: unique symbol;

/** A string that path() has built from the pattern P. */
export type ExpandedPath<P> = string & { [pattern]: P };

/** A path that accepts a method: either a pattern without parameters, or a result of path(). */
export type Path<M extends Method> = Exclude<Pattern<M>, `${string}}${string}`> | ExpandedPath<Pattern<M>>;

type PatternOf<P> = P extends { [pattern]: infer Q extends string } ? Q : P & string;
type Route<M extends Method, P> = Routes[Extract<`${M} ${PatternOf<P>}`, keyof Routes>];

/** Arrays are joined with commas. Empty strings, null and undefined are omitted. */
export type QueryValue = string | number | boolean | string[] | null | undefined;

/** Like T, but a field may be undefined, because JSON.stringify omits it. */
export type Draft<T> = T extends object ? { [K in keyof T]: Draft<T[K]> | undefined } : T;

export type QueryOf<M extends Method, P> = { [Name in Route<M, P>["query"]]?: QueryValue };
export type BodyOf<M extends Method, P> = Draft<Route<M, P>["body"]>;
export type ResponseOf<M extends Method, P> = Route<M, P>["response"];

/** The fields of a GET response that hold a list. */
export type ListField<P, R = ResponseOf<"GET", P>> = string &
  { [K in keyof R]-?: R[K] extends unknown[] ? K : never }[keyof R];

/** A job in a list. useList attaches its preview, which a brief list returns separately. */
export type JobRow = Api<"Job"> & { preview?: Api<"JobPreview"> };

/** A row of the list in the field F of a GET response. */
export type RowOf<P, F extends string> = P extends "/v1/jobs"
  ? JobRow
  : ResponseOf<"GET", P> extends Record<F, (infer Row)[]>
    ? Row
    : never;

declare const response: unique symbol;

/** A request whose response has the type R. Create it with request(). */
export interface ApiRequest<R = unknown> {
  method: string;
  /** The URL path, already percent-encoded. */
  path: string;
  query?: Record<string, QueryValue> | undefined;
  /** Sent as JSON. */
  body?: unknown;
  /** A raw body to send instead of body. Set its Content-Type in headers. */
  text?: string;
  /** A file to send instead of body. */
  file?: File | undefined;
  /** The default is the selected namespace. */
  namespace?: string;
  headers?: Record<string, string>;
  [response]?: R;
}
