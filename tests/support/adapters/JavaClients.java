import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The clients of java_client.py, in one JVM, since that starts slowly.
 *
 * The program prints its port, and runs until its input ends. Each connection is one client, with
 * a line of JSON for each request and response. Values are in base64.
 *
 *     {"operation": NAME, ...} -> {"result": ...} or {"error": {"message": ..., "code": ...}}
 */
class JavaClients {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final long NO_OFFSET = -1;
    /** By member id: a producer needs that of a consumer, which has another connection. */
    private static final Map<String, ConsumerGroupMetadata> memberships = new ConcurrentHashMap<>();

    private final BlockingQueue<List<Object>> deliveries = new LinkedBlockingQueue<>();
    private KafkaProducer<byte[], byte[]> producer;
    private KafkaConsumer<byte[], byte[]> consumer;
    private KafkaShareConsumer<byte[], byte[]> shareConsumer;
    private final List<ConsumerRecord<byte[], byte[]>> acquired = new ArrayList<>();
    private Admin admin;

    public static void main(String[] arguments) throws IOException {
        var server = new ServerSocket(0, 1000, InetAddress.getByName("127.0.0.1"));
        System.out.println(server.getLocalPort());
        new Thread(JavaClients::haltAtEndOfInput).start();
        while (true) {
            Socket connection = server.accept();
            new Thread(() -> new JavaClients().serve(connection)).start();
        }
    }

    private static void haltAtEndOfInput() {
        new Scanner(System.in).hasNext();
        Runtime.getRuntime().halt(0);
    }

    private void serve(Socket connection) {
        try (connection) {
            Scanner requests = new Scanner(connection.getInputStream());
            PrintStream responses = new PrintStream(connection.getOutputStream());
            while (requests.hasNextLine()) {
                responses.print(JSON.writeValueAsString(respond(requests.nextLine())) + "\n");
            }
        } catch (IOException error) {
            error.printStackTrace();
        }
    }

    private Map<String, Object> respond(String request) {
        try {
            return Map.of("result", perform(JSON.readTree(request)));
        } catch (Exception error) {
            return Map.of("error", describe(error));
        }
    }

    private Object perform(JsonNode request) throws Exception {
        String topic = request.path("topic").asText();
        var partition = new TopicPartition(topic, request.path("partition").asInt());
        Duration timeout = Duration.ofMillis(request.path("timeout_ms").asLong());
        switch (request.get("operation").asText()) {
            case "new_producer" -> {
                var bytes = new ByteArraySerializer();
                producer = new KafkaProducer<>(config(request), bytes, bytes);
            }
            case "send" -> send(topic, request);
            case "flush" -> producer.flush();
            case "deliveries" -> {
                List<Object> ended = new ArrayList<>();
                deliveries.drainTo(ended);
                return ended;
            }
            case "init_transactions" -> producer.initTransactions();
            case "begin_transaction" -> producer.beginTransaction();
            case "send_offsets" ->
                producer.sendOffsetsToTransaction(
                    offsets(topic, request), memberships.get(request.get("member").asText()));
            case "commit_transaction" -> producer.commitTransaction();
            case "abort_transaction" -> producer.abortTransaction();
            case "close_producer" -> producer.close(timeout);
            case "new_consumer" -> {
                var bytes = new ByteArrayDeserializer();
                consumer = new KafkaConsumer<>(config(request), bytes, bytes);
            }
            case "subscribe" -> consumer.subscribe(List.of(topic));
            case "assign" -> consumer.assign(List.of(partition));
            case "seek" -> consumer.seek(partition, request.get("offset").asLong());
            case "committed" -> {
                return offsetOf(consumer.committed(Set.of(partition)).get(partition));
            }
            case "end_offset" -> {
                return consumer.endOffsets(List.of(partition)).get(partition);
            }
            case "offset_for_time" -> {
                var times = Map.of(partition, request.get("timestamp_ms").asLong());
                var found = consumer.offsetsForTimes(times).get(partition);
                return found == null ? NO_OFFSET : found.offset();
            }
            case "poll" -> {
                return poll(timeout, request.get("max_records").asInt());
            }
            case "commit_positions" -> consumer.commitSync();
            case "commit" -> consumer.commitSync(offsets(topic, request));
            case "member" -> {
                ConsumerGroupMetadata membership = consumer.groupMetadata();
                memberships.put(membership.memberId(), membership);
                return membership.memberId();
            }
            case "close_consumer" -> consumer.close();
            case "new_share_consumer" -> {
                var bytes = new ByteArrayDeserializer();
                shareConsumer = new KafkaShareConsumer<>(config(request), bytes, bytes);
                shareConsumer.subscribe(List.of(topic));
            }
            case "acquire" -> {
                return acquire(timeout);
            }
            case "acknowledge" -> {
                var kind = AcknowledgeType.valueOf(request.get("kind").asText());
                shareConsumer.acknowledge(acquired.get(request.get("index").asInt()), kind);
            }
            case "commit_acknowledgements" -> {
                return commitAcknowledgements();
            }
            case "close_share_consumer" -> shareConsumer.close();
            case "new_admin" -> admin = Admin.create(config(request));
            case "group_offsets" -> {
                var partitions = request.has("topic") ? List.of(partition) : null;
                return groupOffsets(request.get("group").asText(), partitions);
            }
            default -> throw new IllegalArgumentException("unknown operation: " + request);
        }
        return true;
    }

    private void send(String topic, JsonNode request) throws IOException {
        Integer partition = JSON.convertValue(request.get("partition"), Integer.class);
        long number = request.get("number").asLong();
        producer.send(
            new ProducerRecord<>(topic, partition, null, request.get("value").binaryValue()),
            (metadata, error) ->
                deliveries.add(Arrays.asList(number, error == null ? null : describe(error))));
    }

    private List<Object> poll(Duration timeout, int maxRecords) {
        List<Object> rows = new ArrayList<>();
        Map<TopicPartition, Long> surplus = new HashMap<>();
        for (var record : consumer.poll(timeout)) {
            if (rows.size() < maxRecords) {
                rows.add(List.of(record.partition(), record.offset(), record.value()));
            } else {
                var partition = new TopicPartition(record.topic(), record.partition());
                surplus.putIfAbsent(partition, record.offset());
            }
        }
        surplus.forEach(consumer::seek);
        return rows;
    }

    private List<Object> acquire(Duration timeout) {
        List<Object> rows = new ArrayList<>();
        acquired.clear();
        for (var record : shareConsumer.poll(timeout)) {
            acquired.add(record);
            short count = record.deliveryCount().orElseThrow();
            rows.add(List.of(record.partition(), record.offset(), count, record.value()));
        }
        return rows;
    }

    private List<Object> commitAcknowledgements() {
        List<Object> failed = new ArrayList<>();
        for (var result : shareConsumer.commitSync().entrySet()) {
            int index = result.getKey().partition();
            result.getValue().ifPresent(error -> failed.add(List.of(index, describe(error))));
        }
        return failed;
    }

    private List<Long> groupOffsets(String group, List<TopicPartition> partitions)
            throws Exception {
        var wanted = Map.of(group, new ListConsumerGroupOffsetsSpec().topicPartitions(partitions));
        var found = admin.listConsumerGroupOffsets(wanted).all().get().get(group);
        return found.values().stream().map(JavaClients::offsetOf).toList();
    }

    private static long offsetOf(OffsetAndMetadata committed) {
        return committed == null ? NO_OFFSET : committed.offset();
    }

    private static Map<String, Object> config(JsonNode request) {
        return JSON.convertValue(request.get("config"), new TypeReference<>() {});
    }

    private static Map<TopicPartition, OffsetAndMetadata> offsets(String topic, JsonNode request) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (JsonNode pair : request.get("offsets")) {
            var partition = new TopicPartition(topic, pair.get(0).asInt());
            offsets.put(partition, new OffsetAndMetadata(pair.get(1).asLong()));
        }
        return offsets;
    }

    /** The client often wraps the broker's error in one of its own. */
    private static Map<String, Object> describe(Throwable error) {
        String message = error.toString();
        while (!(error instanceof ApiException) && error.getCause() != null) {
            error = error.getCause();
            message += ", caused by " + error;
        }
        return Map.of("message", message, "code", Errors.forException(error).code());
    }
}
