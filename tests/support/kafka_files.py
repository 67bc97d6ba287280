"""What distinguishes the files that Apache Kafka writes."""

JAVA_COMMENT = "#\n#Fri Dec 25 20:47:14 UTC 2026\n"
