// The program for kafkajs; transactions.py describes its operations.

const readline = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: process.argv[2].split(","), logLevel: logLevel.NOTHING });
const producers = {};
const transactions = {};
const followed = [];
let crash;

const operations = {
  async start({ producer, transactional_id: transactionalId }) {
    producers[producer] = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 });
    await producers[producer].connect();
    // The producer gets its id when its first transaction begins.
    await (await producers[producer].transaction()).abort();
  },

  async begin({ producer }) {
    transactions[producer] = await producers[producer].transaction();
  },

  async send({ producer, topic, values, partition }) {
    const messages = values.map((value) => ({ value, partition }));
    await transactions[producer].send({ topic, messages });
  },

  async copy({ producer, source, target, group }) {
    const transaction = transactions[producer];
    await consume(source, group, async ({ partition, message }) => {
      await transaction.send({ topic: target, messages: [{ value: message.value }] });
      const offset = (BigInt(message.offset) + 1n).toString();
      const topics = [{ topic: source, partitions: [{ partition, offset }] }];
      await transaction.sendOffsets({ consumerGroupId: group, topics });
      return true;
    });
  },

  commit: ({ producer }) => transactions[producer].commit(),

  abort: ({ producer }) => transactions[producer].abort(),

  async read({ topic }) {
    const values = [];
    await consume(topic, `readers-${topic}`, async ({ message }) => {
      const value = message.value.toString();
      if (value === "end") return true;
      values.push(value);
    });
    return values;
  },

  async follow({ topic }) {
    const consumer = kafka.consumer({ groupId: `followers-${topic}` });
    consumer.on(consumer.events.CRASH, ({ payload }) => {
      if (!payload.restart) crash = payload.error;
    });
    await consumer.connect();
    await consumer.subscribe({ topics: [topic], fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => followed.push(message.value.toString()) });
  },

  followed() {
    if (crash) throw crash;
    return followed;
  },
};

// Calls `handle` with one message after the other, until it returns true.
async function consume(topic, groupId, handle) {
  const consumer = kafka.consumer({ groupId });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  let isDone = false;
  await new Promise((resolve, reject) => {
    consumer.run({
      autoCommit: false,
      eachMessage: async (received) => {
        if (isDone) return;
        try {
          isDone = await handle(received);
          if (isDone) resolve();
        } catch (error) {
          reject(error);
        }
      },
    });
  });
  await consumer.disconnect();
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    let answer;
    try {
      answer = { values: (await operations[request.operation](request)) ?? [] };
    } catch (error) {
      answer = { error: `${error.name} ${error.type ?? ""}: ${error.message}` };
    }
    console.log(JSON.stringify(answer));
  }
  process.exit();
}

main();
