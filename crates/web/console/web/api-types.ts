// The types of the API, for `.ci/lint.py`. It generates `dibs-openapi` from crates/web/http/src/openapi.json.
import type { components, paths } from 'dibs-openapi';

export type Schemas = components['schemas'];
export type Campaign = Schemas['Campaign'];
export type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
export type Rounds = NonNullable<Campaign['rounds']>;

type Json<Response> = Response extends { content: { 'application/json': infer Body } } ? Body : never;
type Success<Operation> = Operation extends { responses: infer All } ? Json<All[keyof All & (200 | 201 | 202)]> : never;
type Route<Path extends string> = Path extends `${infer Start}?${string}` ? `/v1/${Start}` : `/v1/${Path}`;

/** The answer of a route. It is `any` for a path that is not spelt as in the document, which a strict module must avoid. */
export type Answer<Path extends string, M extends Method> =
  Route<Path> extends keyof paths ? Success<paths[Route<Path>][Lowercase<M>]> : any;
