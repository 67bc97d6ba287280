import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;

/** Avro's Java library and Confluent's registry client, as a JsonProgram for test_java.py. */
public class JavaClient {
    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            Map<String, Object> response;
            try {
                response = Map.of("result", answer(json.readTree(line)));
            } catch (Exception error) {
                response = Map.of("error", error.toString());
            }
            System.out.writeBytes(json.writeValueAsBytes(response));
            System.out.println();
        }
    }

    static Object answer(JsonNode request) throws Exception {
        String action = request.get("action").asText(), text = request.path("schema").asText();
        if (action.equals("print")) {
            return print(text, request.get("reference").asText());
        }
        // A new client has nothing in its caches.
        var client = new CachedSchemaRegistryClient(request.get("url").asText(), 10);
        String subject = request.get("subject").asText();
        return switch (action) {
            case "register" -> client.register(subject, new AvroSchema(text));
            case "look up" -> client.getId(subject, new AvroSchema(text));
            case "test" -> client.testCompatibilityVerbose(subject, new AvroSchema(text));
            case "version" -> client.getVersion(subject, client.getSchemaById(request.get("id").asInt()));
            default -> throw new IllegalArgumentException(action);
        };
    }

    /** Returns the text with the reference written out, as in a generated class, and without. */
    @SuppressWarnings("deprecation")
    static List<String> print(String text, String reference) {
        var parser = new Schema.Parser();
        Schema used = parser.parse(reference), schema = parser.parse(text);
        return List.of(schema.toString(), schema.toString(List.of(used), false));
    }
}
