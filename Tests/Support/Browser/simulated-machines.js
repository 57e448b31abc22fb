/* exported simulateMachines */

/** Fills the peers in every status response up to `count` machines. */
function simulateMachines(count, firstName) {
  const realFetch = window.fetch;
  const start = Date.now();
  const sites = [["ams", 4], ["fra", 14], ["nyc", 85], ["sin", 170]];

  function peer(index) {
    const [site, latency] = sites[index % sites.length];
    const common = {
      id: index.toString(16).padStart(64, "0"),
      hostname: index ? `${site}-worker-${index}` : firstName,
      ipv4: `10.1.${200 + (index >> 8)}.${index & 255}`,
    };
    if (index % 70 === 69) return { ...common, state: "dead", lastSeenSeconds: 4 * index };
    const bytes = (Date.now() - start) * (index % 45 === 0 ? 40 + 9 * index : 0);
    const path = index % 19 === 18 ? { path: "relay", relay: "beta" } : { path: "direct" };
    return { ...common, ...path, state: "alive", rttMs: latency + index % 7, rxBytes: bytes, txBytes: bytes >> 2 };
  }

  window.fetch = async (path, options) => {
    const response = await realFetch(path, options);
    if (path !== "/v1/status" || !response.ok) return response;
    const status = await response.json();
    status.peers.push(...Array.from({ length: count - 1 - status.peers.length }, (_, index) => peer(index)));
    return new Response(JSON.stringify(status));
  };
}
