/**
 * Records how a real Apache Kafka answers the security matrix: `node test/goldens/security/capture.ts`. Kafka 3.9 answers
 * the versions that Kafka 4.0 has removed.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { Credentials } from "../../compat/security/credentials.ts"
import { writeRecording } from "../../compat/security/recording.ts"
import { playMatrixOnKafka } from "../../compat/security/secured-kafka.ts"

const dir = mkdtempSync(join(tmpdir(), "meridian-matrix-"))
writeRecording(await playMatrixOnKafka(new Credentials(dir), dir))
rmSync(dir, { recursive: true })
