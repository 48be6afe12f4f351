// The list of artifacts, with the namespace's usage and quota.

import { html } from "../lib/ui.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { navigate, link } from "../lib/router.js";
import { PageHeader } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatBytes } from "../lib/format.js";
import { artifactName, downloadUrl, pollInterval } from "./artifact.js";
import { cliCommand } from "../lib/api.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Column } from "../lib/table.js" */

export default function Artifacts() {
  const list = useList("/v1/artifacts", { items: "artifacts", key: (a) => a.digest, every: pollInterval });
  const usage = useResource("/v1/artifacts", { query: { limit: 1 }, every: pollInterval }).data;
  /** @type {Column<Api<"Artifact">>[]} */
  const columns = [
    {
      title: "Name",
      sort: (a) => artifactName(a),
      width: "1.5fr",
      cell: (a) => html`<a href=${link(["artifacts", a.digest])}>${artifactName(a)}</a>`,
    },
    { title: "Digest", wide: true, cell: (a) => html`<code>${a.digest}</code>` },
    { title: "Size", sort: (a) => a.size, width: "5rem", end: true, cell: (a) => formatBytes(a.size) },
    {
      title: "Uploaded",
      sort: (a) => Date.parse(a.created_at),
      width: "7rem",
      wide: true,
      end: true,
      cell: (a) => html`<${Time} at=${a.created_at} ago />`,
    },
    {
      title: "Expires",
      sort: (a) => Date.parse(a.expires_at),
      width: "7rem",
      wide: true,
      end: true,
      cell: (a) => html`<${Time} at=${a.expires_at} ago />`,
    },
    {
      title: "Content",
      width: "5.5rem",
      end: true,
      cell: (a) => html`<a href=${downloadUrl(a)} download=${artifactName(a)}>Download</a>`,
    },
  ];
  return html`<${PageHeader}
      title="Artifacts"
      note=${usage && `${formatBytes(usage.used_bytes)} of ${formatBytes(usage.quota_bytes)} used`}
    />
    ${table({
      label: "Artifacts",
      list,
      rows: list.rows,
      rowKey: (a) => a.digest,
      onOpen: (a) => navigate(link(["artifacts", a.digest])),
      columns,
      empty: html`<p>No artifacts yet. To upload one, run:</p>
        <code>${cliCommand("artifact", "upload", "FILE")}</code>`,
    })}`;
}
