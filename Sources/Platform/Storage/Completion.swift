import Glibc

/// Lets one thread wait for another, for a time that a change of the system clock does not affect.
/// The timeouts of Dispatch's semaphores use the system clock on Linux.
package final class Completion: @unchecked Sendable {
    private let mutex: UnsafeMutablePointer<pthread_mutex_t> = .allocate(capacity: 1)
    private let condition: UnsafeMutablePointer<pthread_cond_t> = .allocate(capacity: 1)
    private var isDone: Bool = false

    package init() {
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
        pthread_mutex_init(mutex, nil)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    package func signal() {
        pthread_mutex_lock(mutex)
        isDone = true
        pthread_cond_signal(condition)
        pthread_mutex_unlock(mutex)
    }

    package func wait(atMost limit: Duration) {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let total = (limit + .seconds(now.tv_sec) + .nanoseconds(now.tv_nsec)).components
        var end = timespec(
            tv_sec: Int(total.seconds), tv_nsec: Int(total.attoseconds / 1_000_000_000))
        pthread_mutex_lock(mutex)
        while !isDone, pthread_cond_timedwait(condition, mutex, &end) == 0 {}
        pthread_mutex_unlock(mutex)
    }
}
