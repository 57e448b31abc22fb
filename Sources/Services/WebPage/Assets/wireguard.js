// A guest's key and configuration. The private key never leaves the browser.

const prime = 2n ** 255n - 19n;

/**
 * Multiplies the base point by a private key (RFC 7748 section 5). Web Crypto cannot do this on a
 * page that is served on a mesh address. The time varies with the key, which is used here only once.
 * @param {Uint8Array} privateKey
 */
export function publicKeyOf(privateKey) {
  const bits = privateKey.reduceRight((sum, byte) => sum << 8n | BigInt(byte), 0n);
  const scalar = bits & (2n ** 254n - 8n) | 2n ** 254n;
  let [x2, z2, x3, z3] = [1n, 0n, 9n, 1n];
  for (let bit = 254n; bit >= 0n; bit -= 1n) {
    const isSet = (scalar >> bit & 1n) === 1n;
    if (isSet) [x2, z2, x3, z3] = [x3, z3, x2, z2];
    const [aa, bb] = [(x2 + z2) ** 2n, (x2 - z2) ** 2n];
    const [da, cb] = [(x3 - z3) * (x2 + z2), (x3 + z3) * (x2 - z2)];
    [x3, z3] = [(da + cb) ** 2n % prime, 9n * (da - cb) ** 2n % prime];
    [x2, z2] = [aa * bb % prime, (aa - bb) * (aa + 121665n * (aa - bb)) % prime];
    if (isSet) [x2, z2, x3, z3] = [x3, z3, x2, z2];
  }
  // Dividing by z is multiplying by z ** (prime - 2).
  for (let exponent = prime - 2n; exponent > 0n; exponent >>= 1n) {
    if (exponent & 1n) x2 = x2 * z2 % prime;
    z2 = z2 * z2 % prime;
  }
  const u = (x2 + prime) % prime;
  return Uint8Array.from({ length: 32 }, (_, index) => Number(u >> BigInt(8 * index) & 255n));
}

/** Returns a new key pair in base64. */
export function generateKeys() {
  const secret = crypto.getRandomValues(new Uint8Array(32));
  /** @param {Uint8Array} key */
  const base64 = (key) => btoa(String.fromCharCode(...key));
  return { privateKey: base64(secret), publicKey: base64(publicKeyOf(secret)) };
}

/**
 * Returns the same settings as `guest add`.
 * @param {GuestAccess} access @param {string} privateKey @param {string} endpoint
 */
export function configuration(access, privateKey, endpoint) {
  const { guest, nameServers } = access;
  return [
    "[Interface]",
    `PrivateKey = ${privateKey}`,
    `Address = ${guest.ipv4 ? `${guest.ipv4}/32, ` : ""}${guest.ipv6}/128`,
    ...nameServers.length ? [`DNS = ${[...nameServers, access.zone].join(", ")}`] : [],
    "MTU = 1280",
    "",
    "[Peer]",
    `PublicKey = ${access.publicKey}`,
    `AllowedIPs = ${access.networks.join(", ")}`,
    `Endpoint = ${endpoint}`,
    "PersistentKeepalive = 25",
    "",
  ].join("\n");
}
