"""The three formats of schemas. Each module is imported when its first schema is parsed.

questions          what the rules ask about schemas
parsing            finds the format of a schema, checks its size, and caches the result
parsed             what every format offers
avro               Avro, and its changes by the rules of Apache's library
avro_types         reads and prints Avro schemas as Java does
avro_values        Avro's records as JSON, and back
avro_logical       Avro's dates, times, decimals and UUIDs
protobuf           Protobuf, and the rules for its changes
protobuf_text      writes a descriptor as the text of a .proto file
protoc             compiles such text with Google's compiler, and knows the files that are built in
protobuf_options   takes options through the compiler that only Confluent's parser accepts
protobuf_maps      the entries of maps, and their places among the nested messages
protobuf_values    Protobuf's messages as JSON, and back
json_schema        JSON Schema: validity and references
json_rules         the rules for changes of a JSON Schema
json_patterns      translates the regular expressions of JavaScript for Python
floats             the float or double for a number of JSON
json_text          reads and writes the JSON of schemas without a change of their numbers
"""
