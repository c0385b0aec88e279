// Security keys (WebAuthn). The browser talks to the key; clusterd makes the challenges and checks the responses.
import type { FactorShown } from "../../api/types";

export type Factor = FactorShown;

/** ES256, EdDSA and RS256, as COSE numbers them. */
const ALGORITHMS = [-7, -8, -257];

const hex = (data: ArrayBuffer) => [...new Uint8Array(data)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const unhex = (digits: string) => Uint8Array.from(digits.match(/../g)!, (pair) => parseInt(pair, 16));
const utf8 = (text: string) => new TextEncoder().encode(text);
const listed = (keys: Factor[]) => keys.map((key) => ({ type: "public-key" as const, id: unhex(key.key_id) }));

/** Returns the keys that work on this page. One request can only ask for those of one relying party. */
export function keysHere(factors: Factor[]): Factor[] {
  const wildcard = location.origin.replace(/\/\/[^.]*/, "//*");
  const at = (origin: string) => factors.filter((factor) => factor.origin === origin);
  return at(location.origin).length > 0 ? at(location.origin) : at(wildcard);
}

async function promptForKey(request: () => Promise<Credential | null>): Promise<PublicKeyCredential> {
  try {
    return (await request()) as PublicKeyCredential;
  } catch (error) {
    if ((error as Error).name === "InvalidStateError") throw new Error("You have added this security key already.");
    throw new Error(`The security key has not answered. The browser says: ${(error as Error).message}`);
  }
}

/** Lets a key make a new credential; returns the `key` for POST me/factors. */
export async function createKey(offer: { challenge: string; rp_id: string }, user: string, factors: Factor[]) {
  const credential = await promptForKey(() =>
    navigator.credentials.create({
      publicKey: {
        challenge: utf8(offer.challenge),
        rp: { id: offer.rp_id, name: "Gantry" },
        user: { id: crypto.getRandomValues(new Uint8Array(16)), name: user, displayName: user },
        pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: "public-key", alg })),
        excludeCredentials: listed(keysHere(factors)),
        authenticatorSelection: { residentKey: "discouraged", userVerification: "discouraged" },
      },
    }),
  );
  const response = credential.response as AuthenticatorAttestationResponse;
  return {
    id: hex(credential.rawId),
    client_data: hex(response.clientDataJSON),
    authenticator_data: hex(response.getAuthenticatorData()),
    public_key: hex(response.getPublicKey() ?? new ArrayBuffer(0)),
  };
}

/** Lets one of the keys sign the challenge; returns the `key` for POST login. */
export async function signWithKey(challenge: string, keys: Factor[]) {
  const credential = await promptForKey(() =>
    navigator.credentials.get({
      publicKey: {
        challenge: utf8(challenge),
        rpId: keys[0]!.rp_id,
        allowCredentials: listed(keys),
        userVerification: "discouraged",
      },
    }),
  );
  const response = credential.response as AuthenticatorAssertionResponse;
  return {
    id: hex(credential.rawId),
    client_data: hex(response.clientDataJSON),
    authenticator_data: hex(response.authenticatorData),
    signature: hex(response.signature),
  };
}
