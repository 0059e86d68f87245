// @ts-check
// The entry for a page that calls its server. It leaves out the modules that serve requests or use gateways and hubs.

export { connect } from "./src/client/connection.js";
export { callMethod, downloadMethod, duplexMethod, jobMethod, uploadMethod, watchMethod } from "./src/client/methods.js";
export { resume } from "./src/jobs/resume.js";
export { Tagged } from "./src/wire/cbor.js";
export { RequestError, StreamError } from "./src/base/error.js";
