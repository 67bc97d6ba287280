import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The program for the Java client; transactions.py describes its operations. */
class TransactionalClient {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
    private static final List<String> followed = new CopyOnWriteArrayList<>();
    private static CompletableFuture<Void> following;
    private static String bootstrap;

    public static void main(String[] arguments) {
        bootstrap = arguments[0];
        Scanner requests = new Scanner(System.in);
        while (requests.hasNextLine()) {
            ObjectNode answer = JSON.createObjectNode();
            try {
                perform(JSON.readTree(requests.nextLine()), answer.putArray("values"));
            } catch (Exception error) {
                answer.removeAll().put("error", error.toString());
            }
            System.out.println(answer);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void perform(JsonNode request, ArrayNode values) throws Exception {
        String name = request.path("producer").asText();
        KafkaProducer<String, String> producer = producers.get(name);
        switch (request.get("operation").asText()) {
            case "start" -> producers.put(name, start(request.get("transactional_id").asText()));
            case "begin" -> producer.beginTransaction();
            case "send" -> {
                String topic = request.get("topic").asText();
                int partition = request.get("partition").asInt();
                for (JsonNode value : request.get("values")) {
                    producer.send(new ProducerRecord<>(topic, partition, null, value.asText())).get();
                }
            }
            case "copy" -> copy(producer, request);
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "read" -> read(request.get("topic").asText(), values);
            case "follow" ->
                following = CompletableFuture.runAsync(() -> follow(request.get("topic").asText()));
            case "followed" -> {
                following.getNow(null);
                followed.forEach(values::add);
            }
        }
    }

    private static KafkaProducer<String, String> start(String transactionalId) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", bootstrap, "transactional.id", transactionalId);
        StringSerializer serializer = new StringSerializer();
        var producer = new KafkaProducer<>(settings, serializer, serializer);
        producer.initTransactions();
        return producer;
    }

    private static void copy(KafkaProducer<String, String> producer, JsonNode request) {
        String source = request.get("source").asText();
        try (var consumer = consumer(source, request.get("group").asText(), false)) {
            ConsumerRecord<String, String> record = next(consumer).get(0);
            producer.send(new ProducerRecord<>(request.get("target").asText(), record.value()));
            producer.sendOffsetsToTransaction(
                Map.of(
                    new TopicPartition(source, record.partition()),
                    new OffsetAndMetadata(record.offset() + 1)),
                consumer.groupMetadata());
        }
    }

    private static void read(String topic, ArrayNode values) {
        try (var consumer = consumer(topic, "readers-" + topic, false)) {
            while (true) {
                for (ConsumerRecord<String, String> record : next(consumer)) {
                    if (record.value().equals("end")) {
                        return;
                    }
                    values.add(record.value());
                }
            }
        }
    }

    private static void follow(String topic) {
        try (var consumer = consumer(topic, "followers-" + topic, true)) {
            while (true) {
                next(consumer).forEach(record -> followed.add(record.value()));
            }
        }
    }

    private static KafkaConsumer<String, String> consumer(
            String topic, String group, boolean commits) {
        Map<String, Object> settings =
            Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", group,
                "auto.offset.reset", "earliest",
                "enable.auto.commit", commits,
                "isolation.level", "read_committed");
        StringDeserializer deserializer = new StringDeserializer();
        var consumer = new KafkaConsumer<>(settings, deserializer, deserializer);
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    /** Return the next records, at least one. */
    private static List<ConsumerRecord<String, String>> next(
            KafkaConsumer<String, String> consumer) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        while (records.isEmpty()) {
            consumer.poll(POLL).forEach(records::add);
        }
        return records;
    }
}
