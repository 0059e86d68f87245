import { connect } from "nacp/client";
import { Notes } from "./notes";

export const connection = connect("notes@/nacp", { singleton: true });
export const notes = Notes(connection);
