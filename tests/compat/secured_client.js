// Writes a record with kafkajs and prints what its group reads: `node secured_client.js FILE TOPIC`.

const { readFileSync } = require("node:fs");
const { Kafka, logLevel } = require("kafkajs");

const [file, topic] = process.argv.slice(2);
const lines = readFileSync(file, "utf8").trim().split("\n");
const settings = Object.fromEntries(lines.map((line) => line.split("=")));
const kafka = new Kafka({
  brokers: settings["bootstrap.servers"].split(","),
  ssl: { ca: [readFileSync(settings["ssl.ca.location"])] },
  sasl: {
    mechanism: settings["sasl.mechanism"],
    username: settings["sasl.username"],
    password: settings["sasl.password"],
  },
  logLevel: logLevel.NOTHING,
});

async function main() {
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: "hello" }] });
  const consumer = kafka.consumer({ groupId: topic });
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      await consumer.commitOffsets([{ topic, partition, offset: "1" }]);
      process.stdout.write(`${message.value}\n`, () => process.exit(0));
    },
  });
}

main();
