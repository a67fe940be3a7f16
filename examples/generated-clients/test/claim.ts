// Claims in the campaign that the argument names, and prints the code or the problem.
import { dibs } from './walk.js';

const params = { path: { id: process.argv[2] } };
const { data, error } = await dibs.POST('/v1/campaigns/{id}/claims', { params, body: { user: 'kim' } });
// This comparison does not compile if the document lists the problem types as a closed set.
if (error?.type === 'urn:dibs:problem:from_the_future') console.log(error.status, error.type);
if (data && data.verdict !== 'waitlisted') console.log(data.code);
