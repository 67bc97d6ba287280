// Starts the container of the expression in the argument; prints its address; stops at end of input.

// If DOCKER_HOST fails, the library would try the sockets of real engines.
const net = require("node:net");
const connect = net.Socket.prototype.connect;
net.Socket.prototype.connect = function (...given) {
  const [first, second] = given.flat();
  const { host, path } = typeof first === "object" ? first : { host: second };
  if (path || host !== "127.0.0.1") throw new Error(`connection to ${path || host}`);
  return connect.apply(this, given);
};

const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const { KafkaContainer } = require("@testcontainers/kafka");

/** `start()` does not wait for the broker, so docs/container.md says to retry the first connection. */
async function waitForBroker(host, port) {
  const signal = AbortSignal.timeout(60_000);
  while (true) {
    const socket = net.connect({ host, port });
    try {
      return await once(socket, "connect", { signal });
    } catch (error) {
      if (error.code !== "ECONNREFUSED") throw error;
      await sleep(100, null, { signal });
    } finally {
      socket.destroy();
    }
  }
}

eval(process.argv[2]).start().then(async (kafka) => {
  const [host, port] = [kafka.getHost(), kafka.getMappedPort(9093)];
  await waitForBroker(host, port);
  console.log(`${host}:${port}`);
  process.stdin.on("end", () => kafka.stop()).resume();
});
