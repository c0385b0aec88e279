// The login: a password and perhaps a second factor, or the OpenID provider.
import { useEffect, useRef, useState } from "preact/hooks";
import { Problem } from "../../api/api";
import { leaveForProvider, providerLabel, returnFromProvider } from "./oidc";
import { Button, Refusal } from "../../components/parts";
import { keysHere, signWithKey, type Factor } from "./securitykey";
import { ended, login } from "../../api/store";

/** The password is right. The second request repeats it. */
interface Half {
  password: { user: string; password: string };
  factors: Factor[];
  challenge: string;
}

function CodeField() {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  return (
    <label>
      Code from your authenticator app
      <input ref={input} name="code" inputMode="numeric" autocomplete="one-time-code" required />
    </label>
  );
}

function PasswordFields() {
  return (
    <>
      <label>
        User
        <input name="user" autocomplete="username" autofocus required />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" required />
      </label>
    </>
  );
}

export function LoginPage() {
  const [refused, setRefused] = useState("");
  const [busy, setBusy] = useState(false);
  const [half, setHalf] = useState<Half>();
  const [provider, setProvider] = useState("");
  const hasCodes = half?.factors.some((factor) => factor.kind === "totp");
  const keys = keysHere(half?.factors ?? []);

  async function attempt(step: () => Promise<unknown>) {
    setBusy(true);
    setRefused("");
    await step().catch((error) => setRefused(error.message));
    setBusy(false);
  }

  useEffect(() => {
    providerLabel().then(setProvider, () => {});
    if (location.search) attempt(returnFromProvider);
  }, []);

  async function send(form: FormData) {
    if (half) return login({ ...half.password, code: form.get("code") });
    const password = { user: String(form.get("user")), password: String(form.get("password")) };
    try {
      await login(password);
    } catch (error) {
      const needed = (error as Problem).details as Omit<Half, "password">;
      if (!needed.factors) throw error;
      setHalf({ ...needed, password });
    }
  }

  async function sendKey() {
    const key = await signWithKey(half!.challenge, keys);
    // A challenge works only once.
    await login({ ...half!.password, key }).finally(() => setHalf(undefined));
  }

  function submit(event: SubmitEvent) {
    event.preventDefault();
    attempt(() => send(new FormData(event.target as HTMLFormElement)));
  }

  return (
    <main class="login">
      <form onSubmit={submit}>
        <h1>
          <img src="icon.svg" alt="" width="28" height="28" />
          Gantry
        </h1>
        {!half && <PasswordFields />}
        {hasCodes && <CodeField />}
        {half && !hasCodes && keys.length === 0 && (
          <p>Your security key does not work at this address. Open {half.factors[0]!.origin.replace("*", "HOST")}.</p>
        )}
        <Refusal text={refused || (half ? "" : ended.value)} />
        {(!half || hasCodes) && (
          <Button type="submit" kind="primary" disabled={busy}>
            Log in
          </Button>
        )}
        {keys.length > 0 && (
          <Button kind={hasCodes ? undefined : "primary"} disabled={busy} onClick={() => attempt(sendKey)}>
            Use security key
          </Button>
        )}
        {half && (
          <Button kind="plain" onClick={() => (setHalf(undefined), setRefused(""))}>
            Back
          </Button>
        )}
        {!half && provider && (
          <Button disabled={busy} onClick={() => attempt(leaveForProvider)}>
            Continue with {provider}
          </Button>
        )}
      </form>
    </main>
  );
}
