import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Apache Kafka's client, of any version, as a program of numbered-clients.ts.
 *
 * <p>It also has the role {@code transact}, which is {@code write} in transactions. Each transaction has one record for each
 * partition, and is reported after its commit. Every third transaction writes "aborted" instead, and is aborted. The program
 * exits after the first record that fails.
 */
public final class NumberedClient {
  private static final int PAUSE_MS = Integer.parseInt(System.getenv().getOrDefault("NUMBERED_PAUSE_MS", "40"));
  private static final int ABORT_EVERY = 3;
  private static final long FIRST = Long.parseLong(System.getenv().getOrDefault("NUMBERED_FIRST", "0"));
  /** This thread runs until standard input ends. */
  private static final Thread INPUT = new Thread(NumberedClient::awaitEndOfInput);

  public static void main(String[] args) throws Exception {
    INPUT.setDaemon(true);
    INPUT.start();
    Properties settings = new Properties();
    settings.put("bootstrap.servers", args[1]);
    if (!args[4].equals("default")) settings.put("request.timeout.ms", args[4]);
    String user = System.getenv("NUMBERED_USER");
    if (user != null) {
      String module = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";";
      settings.put("security.protocol", "SASL_PLAINTEXT");
      settings.put("sasl.mechanism", "PLAIN");
      settings.put("sasl.jaas.config", module.formatted(user, System.getenv("NUMBERED_PASSWORD")));
    }
    switch (args[0]) {
      case "write" -> write(settings, args[2], Integer.parseInt(args[3]));
      case "transact" -> transact(settings, args[2], Integer.parseInt(args[3]));
      default -> read(settings, args[2], args[3]);
    }
  }

  private static void write(Properties settings, String topic, int partitions) throws Exception {
    settings.put("acks", "all");
    settings.put("enable.idempotence", "true");
    long sent = 0;
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (; INPUT.isAlive(); sent++) {
        long number = FIRST + sent;
        producer.send(recordOf(topic, number % partitions, Long.toString(number)), (answer, error) -> {
          if (error == null) say("ACK", number, answer.partition(), answer.offset(), System.currentTimeMillis());
          else say("FAIL", number, error);
        });
        Thread.sleep(PAUSE_MS);
      }
    }
    say("END", sent);
  }

  private static void transact(Properties settings, String topic, int partitions) throws Exception {
    settings.put("transactional.id", "numbered-" + topic);
    long sent = 0;
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (int count = 1; INPUT.isAlive(); count++) {
        boolean shouldCommit = count % ABORT_EVERY != 0;
        producer.beginTransaction();
        List<Future<RecordMetadata>> results = new ArrayList<>();
        for (long number = FIRST + sent; results.size() < partitions; number++) {
          results.add(producer.send(recordOf(topic, number % partitions, shouldCommit ? Long.toString(number) : "aborted")));
        }
        for (var result : results) result.get();
        if (shouldCommit) {
          producer.commitTransaction();
          for (var result : results) {
            say("ACK", FIRST + sent++, result.get().partition(), result.get().offset(), System.currentTimeMillis());
          }
        } else producer.abortTransaction();
        Thread.sleep(partitions * PAUSE_MS);
      }
    } catch (ExecutionException | KafkaException error) {
      say("FAIL", FIRST + sent, error.getCause() == null ? error : error.getCause());
    }
    say("END", sent);
  }

  private static ProducerRecord<String, String> recordOf(String topic, long partition, String value) {
    return new ProducerRecord<>(topic, (int) partition, Long.toString(partition), value);
  }

  private static void read(Properties settings, String topic, String group) {
    settings.put("group.id", group);
    settings.put("auto.offset.reset", "earliest");
    settings.put("isolation.level", "read_committed");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (INPUT.isAlive()) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          say("READ", record.value(), record.partition(), record.offset(), System.currentTimeMillis());
        }
      }
    }
  }

  private static void awaitEndOfInput() {
    try {
      while (System.in.read() >= 0) {}
    } catch (java.io.IOException error) {
      // The same as the end.
    }
  }

  private static void say(Object... words) {
    var line = new StringBuilder();
    for (Object word : words) line.append(line.isEmpty() ? "" : " ").append(word);
    System.out.println(line);
  }
}
