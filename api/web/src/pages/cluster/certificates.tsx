// The certificates of the CA, the hosts and their consoles (docs/admin/certificates.md).
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { DialogButton, type Field } from "../../components/form";
import { Command, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { useResource } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { Certificate, CtlCertificates } from "../../api/types";

const fields: Field[] = [
  { name: "certificate", label: "Certificate, followed by its chain (PEM)", type: "lines" },
  { name: "key", label: "Private key (PEM)", type: "lines" },
];

type RowProps = { name: string; certificate?: Certificate | null; state?: string | false };

function Row({ name, certificate, state }: RowProps) {
  if (!certificate) return null;
  const expired = !state && certificate.not_after_ms < Date.now();
  return (
    <tr data-certificate={name}>
      <th scope="row">{name}</th>
      <td>{expired ? <span class="state bad">expired</span> : state || "valid"}</td>
      <td>{new Date(certificate.not_after_ms).toLocaleDateString("en-GB", { dateStyle: "medium" })}</td>
      <td>{certificate.names.join(", ") || certificate.subject}</td>
    </tr>
  );
}

function Actions({ list: { host, hosts } }: { list: CtlCertificates }) {
  return (
    <div class="actions">
      <DialogButton
        offered={may("access")}
        label="Install"
        opener="Install certificate"
        title={`Install a certificate for the console of ${host}`}
        text={() => "Browsers get it at once for the names in it, and the built-in one for other names."}
        fields={fields}
        command={() => command("cert", "set", "CERTIFICATE", "KEY")}
        run={({ certificate, key }) => post("certificates/console", { certificate, key }, "PUT")}
      />
      <DialogButton
        offered={may("access") && hosts.some((one) => one.name === host && one.certificates?.console)}
        danger
        label="Delete"
        opener="Delete certificate"
        title={`Delete the certificate of the console of ${host}`}
        text={() => "Browsers get the built-in one again, which they accept only if they know the cluster's CA."}
        command={() => command("cert", "delete")}
        run={() => post("certificates/console", {}, "DELETE")}
      />
      <DialogButton
        offered={may("access")}
        danger
        label="Rotate"
        opener="Rotate CA"
        title="Replace the cluster's CA"
        text={() => "All hosts get new certificates without a restart. Browsers have to import the new CA."}
        command={() => command("cert", "rotate-ca")}
        run={() => post("certificates/rotate-ca")}
      />
      <DialogButton
        offered={may("access")}
        label="Rotate"
        opener="Rotate corosync's key"
        title="Replace corosync's key"
        text={() => "The members change to a new key without a restart. One that is down gets it when it returns."}
        command={() => command("cluster", "rotate-key")}
        run={() => post("cluster/rotate-key")}
      />
    </div>
  );
}

function keyText({ corosync_key: key }: CtlCertificates): string {
  if (!key) return "Corosync has the key that the cluster began with.";
  if (key.requested || key.activating) return "Corosync's key is being replaced.";
  return `Corosync's key was replaced on ${new Date(key.rotated_ms).toLocaleString("en-GB")}.`;
}

export function CertificatesPage() {
  const list = useResource<CtlCertificates>("certificates");
  if (!loaded(list)) return <Loading reply={list} title="Certificates" />;
  const ca = list.authorities[0];
  return (
    <>
      <header class="title">
        <h1>Certificates</h1>
        <Actions list={list} />
      </header>
      <section class="panel" aria-label="Certificates">
        <Table columns={["Certificate", "State", "Expires", "For"]}>
          {list.authorities.map(({ certificate, retired }, i) => (
            <Row
              name={i ? `ca/previous-${i}` : "ca"}
              certificate={certificate}
              state={i > 0 && (retired ? "retired" : "retiring")}
            />
          ))}
          {list.hosts.map(({ name, certificates: has }) => (
            <>
              <Row
                name={`host/${name}`}
                certificate={has?.host}
                state={has?.ca !== ca?.certificate?.fingerprint && "outdated"}
              />
              <Row name={`console/${name}`} certificate={has?.console} />
            </>
          ))}
        </Table>

        {!!list.waiting_for.length && <p>The rotation of the CA waits for {list.waiting_for.join(", ")}.</p>}
        {list && <p>{keyText(list)}</p>}
        {ca && (
          <p>
            <a download="ca.crt" href={`data:application/x-pem-file,${encodeURIComponent(ca.pem)}`}>
              Download the certificate of the CA
            </a>
          </p>
        )}
        <Command text={command("cert", "list")} />
      </section>
    </>
  );
}
