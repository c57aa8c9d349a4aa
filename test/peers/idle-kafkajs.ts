/**
 * Importing this module stops a busy loop in kafkajs 2.2.4. After its first response, each connection checks its queue of
 * pending requests every millisecond, even if the queue is empty.
 */
import RequestQueue from "kafkajs/src/network/requestQueue/index.js"

const { scheduleCheckPendingRequests } = RequestQueue.prototype

RequestQueue.prototype.scheduleCheckPendingRequests = function (this: { pending: unknown[] }): void {
  if (this.pending.length > 0) scheduleCheckPendingRequests.call(this)
}
