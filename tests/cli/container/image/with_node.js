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

const { KafkaContainer } = require("@testcontainers/kafka");

eval(process.argv[2]).start().then((kafka) => {
  console.log(`${kafka.getHost()}:${kafka.getMappedPort(9093)}`);
  process.stdin.on("end", () => kafka.stop()).resume();
});
