import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * All Java members of the scenarios, in one JVM; members.py describes their operations.
 *
 * A line on stdin is answered with a port. Each connection to it is one member with its own thread:
 * [operation, arguments...] is answered with {"result": ...} or {"error": text, "code": number}.
 */
class GroupMembers implements ConsumerRebalanceListener {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final StringDeserializer TEXT = new StringDeserializer();

    private KafkaConsumer<String, String> consumer;
    private ConsumerGroupMetadata identity;
    private final List<Object> changes = new ArrayList<>();

    private KafkaShareConsumer<String, String> shareConsumer;
    private final Map<String, ConsumerRecord<String, String>> held = new HashMap<>();

    public static void main(String[] arguments) throws IOException {
        ServerSocket server = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"));
        new Thread(() -> announce(server.getLocalPort())).start();
        while (true) {
            Socket connection = server.accept();
            new Thread(() -> new GroupMembers().serve(connection)).start();
        }
    }

    private static void announce(int port) {
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); lines.nextLine()) {
            System.out.println("{\"port\": " + port + "}");
        }
        Runtime.getRuntime().halt(0);
    }

    private void serve(Socket connection) {
        try (connection) {
            PrintStream answers = new PrintStream(connection.getOutputStream());
            for (Scanner lines = new Scanner(connection.getInputStream()); lines.hasNextLine(); ) {
                Object answer = answer(JSON.readTree(lines.nextLine()));
                answers.print(JSON.writeValueAsString(answer) + "\n");
            }
        } catch (IOException error) {
            error.printStackTrace();
        }
    }

    private Map<String, Object> answer(JsonNode call) {
        try {
            return Map.of("result", perform(call.get(0).asText(), call.path(1), call.path(2)));
        } catch (RuntimeException error) {
            return Map.of("error", error.toString(), "code", Errors.forException(error).code());
        }
    }

    private Object perform(String operation, JsonNode first, JsonNode second) {
        switch (operation) {
            case "join" -> {
                consumer = new KafkaConsumer<>(config(first), TEXT, TEXT);
                if (second.isTextual()) {
                    consumer.subscribe(new SubscriptionPattern(second.asText()), this);
                } else {
                    consumer.subscribe(List.of(JSON.convertValue(second, String[].class)), this);
                }
            }
            case "poll" -> {
                List<Object> records = rows(consumer.poll(Duration.ofMillis(first.asInt())));
                List<Object> result = List.of(records, List.copyOf(changes));
                changes.clear();
                return result;
            }
            case "commit" -> consumer.commitSync();
            case "note_identity" -> identity = consumer.groupMetadata();
            case "transact" -> transact(config(first), second);
            case "close" -> consumer.close();
            case "share_join" -> {
                shareConsumer = new KafkaShareConsumer<>(config(first), TEXT, TEXT);
                shareConsumer.subscribe(List.of(second.asText()));
            }
            case "share_poll" -> {
                var records = shareConsumer.poll(Duration.ofMillis(first.asInt()));
                records.forEach(record -> held.put(record.value(), record));
                return rows(records);
            }
            case "share_acknowledge" -> {
                var type = AcknowledgeType.valueOf(second.asText());
                shareConsumer.acknowledge(held.get(first.asText()), type);
            }
            case "share_commit" -> {
                return shareConsumer.commitSync().values().stream()
                    .flatMap(Optional::stream)
                    .map(error -> Errors.forException(error).code())
                    .toList();
            }
            case "share_close" -> shareConsumer.close();
            default -> throw new IllegalArgumentException(operation);
        }
        return true;
    }

    private void transact(Map<String, Object> config, JsonNode commit) {
        var serializer = new StringSerializer();
        try (var producer = new KafkaProducer<>(config, serializer, serializer)) {
            producer.initTransactions();
            producer.beginTransaction();
            var partition = new TopicPartition(commit.get(0).asText(), commit.get(1).asInt());
            var offset = new OffsetAndMetadata(commit.get(2).asLong());
            producer.sendOffsetsToTransaction(Map.of(partition, offset), identity);
            if (commit.get(3).asBoolean()) {
                producer.commitTransaction();
            } else {
                producer.abortTransaction();
            }
        }
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        partitions.forEach(each -> changes.add(List.of(true, each.topic(), each.partition())));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        partitions.forEach(each -> changes.add(List.of(false, each.topic(), each.partition())));
    }

    private static List<Object> rows(ConsumerRecords<String, String> records) {
        List<Object> rows = new ArrayList<>();
        for (var record : records) {
            rows.add(List.of(record.value(), record.deliveryCount().orElse((short) 0)));
        }
        return rows;
    }

    private static Map<String, Object> config(JsonNode object) {
        Map<String, Object> config = new HashMap<>();
        object.properties().forEach(each -> config.put(each.getKey(), each.getValue().asText()));
        return config;
    }
}
