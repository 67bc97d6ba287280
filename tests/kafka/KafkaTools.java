import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Apache Kafka's own readers for the tests, in one JVM, since that starts slowly.
 *
 * Each line of stdin is a request and each line of stdout its answer, both in JSON:
 *
 *     {"consume": TOPIC, "partition": 0, "bootstrap": ADDRESS}
 *         -> {"records": [{offset, timestamp, type, key, value, headers: [[name, value]]}]}
 *     {"tool": CLASS, "options": [...]} -> {"lines": [...]}, as a command line tool prints them
 *     any request that fails -> {"error": "..."}
 *
 * Keys and values are in base64, or null.
 */
public class KafkaTools {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Duration DEADLINE = Duration.ofSeconds(20);

    public static void main(String[] arguments) {
        PrintStream answers = System.out;
        Scanner requests = new Scanner(System.in);
        while (requests.hasNextLine()) {
            ObjectNode answer = JSON.createObjectNode();
            try {
                JsonNode request = JSON.readTree(requests.nextLine());
                if (request.has("consume")) {
                    consume(request, answer.putArray("records"));
                } else {
                    String[] options = JSON.convertValue(request.get("options"), String[].class);
                    run(request.get("tool").asText(), options, answer.putArray("lines"));
                }
            } catch (Throwable error) {
                answer.removeAll().put("error", describe(error));
            }
            answers.println(answer);
            answers.flush();
        }
    }

    /** All records of a partition, from its start to the end that it has now. */
    private static void consume(JsonNode request, ArrayNode records) {
        TopicPartition partition =
            new TopicPartition(request.get("consume").asText(), request.get("partition").asInt());
        Map<String, Object> settings =
            Map.of("bootstrap.servers", request.get("bootstrap").asText(), "check.crcs", true);
        ByteArrayDeserializer bytes = new ByteArrayDeserializer();
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            long deadline = System.nanoTime() + DEADLINE.toNanos();
            while (consumer.position(partition) < end) {
                if (System.nanoTime() > deadline) {
                    throw new IllegalStateException(
                        "position " + consumer.position(partition) + " of " + end + " after " + DEADLINE);
                }
                consumer.poll(Duration.ofMillis(100)).forEach(record -> add(records, record));
            }
        }
    }

    private static void add(ArrayNode records, ConsumerRecord<byte[], byte[]> record) {
        ObjectNode node = records.addObject();
        node.put("offset", record.offset());
        node.put("timestamp", record.timestamp());
        node.put("type", record.timestampType().name);
        node.put("key", record.key());
        node.put("value", record.value());
        ArrayNode headers = node.putArray("headers");
        for (Header header : record.headers()) {
            headers.addArray().add(header.key()).add(header.value());
        }
    }

    private static class Exited extends Error {}

    /** Run a command line tool, and add what it prints. */
    private static void run(String tool, String[] options, ArrayNode lines) throws Exception {
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        PrintStream stdout = System.out;
        PrintStream stderr = System.err;
        System.setOut(new PrintStream(printed, true));
        System.setErr(System.out);
        List<Integer> statuses = new ArrayList<>();
        Exit.setExitProcedure((status, message) -> {
            statuses.add(status);
            throw new Exited();
        });
        try {
            Class<?> main = Class.forName("org.apache.kafka.tools." + tool);
            main.getMethod("main", String[].class).invoke(null, (Object) options);
        } catch (InvocationTargetException error) {
            // Some tools return from main, others exit.
            if (statuses.isEmpty() || statuses.get(0) != 0) {
                throw new IllegalStateException(printed.toString(), error);
            }
        } finally {
            System.setOut(stdout);
            System.setErr(stderr);
        }
        printed.toString().lines().forEach(lines::add);
    }

    private static String describe(Throwable error) {
        Throwable cause = error.getCause();
        return cause == null ? error.toString() : error + ", caused by " + describe(cause);
    }
}
