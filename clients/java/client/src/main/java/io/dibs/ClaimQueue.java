package io.dibs;

import java.util.ArrayDeque;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Queue;
import java.util.SequencedMap;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Keeps the claims that are not sent yet, and gives their campaigns turns. In its turn, a campaign sends one batch.
 * A campaign has one turn at a time, so its claims stay in order.
 */
final class ClaimQueue {
    /** {@code entry} is the claim's JSON in a batch. */
    record Pending(String campaign, byte[] entry, CompletableFuture<Response> response) {}

    private final int capacity;
    private final int maxTurns;
    /** Has only campaigns with waiting claims, in the order in which they get their turns. */
    private final SequencedMap<String, Queue<Pending>> waiting = new LinkedHashMap<>();
    /** The campaigns that have a turn. Unless it is full, it has all those of {@link #waiting}. */
    private final Set<String> turns = new HashSet<>();
    private int size;
    private boolean isClosed;

    ClaimQueue(int capacity, int maxTurns) {
        this.capacity = capacity;
        this.maxTurns = maxTurns;
    }

    /** Returns whether a turn of the claim's campaign begins. The caller must then send a batch, and call {@link #passTurn}. */
    synchronized boolean add(Pending claim) throws AttemptFailure {
        if (isClosed || size == capacity) {
            throw AttemptFailure.permanent(new IllegalStateException(isClosed ? "the client is closed" : "too many claims wait"), false);
        }
        waiting.computeIfAbsent(claim.campaign(), _ -> new ArrayDeque<>()).add(claim);
        size++;
        return turns.size() < maxTurns && turns.add(claim.campaign());
    }

    /** Returns false if the claim has already left the queue. */
    synchronized boolean remove(Pending claim) {
        Queue<Pending> claims = waiting.get(claim.campaign());
        if (claims == null || !claims.remove(claim)) {
            return false;
        }
        size--;
        if (claims.isEmpty()) {
            waiting.remove(claim.campaign());
        }
        return true;
    }

    /** Moves the oldest claims of a campaign into the batch, until that has {@code maxClaims}. Returns whether it has grown. */
    synchronized boolean fill(String campaign, List<Pending> batch, int maxClaims) {
        int before = batch.size();
        while (batch.size() < maxClaims && waiting.containsKey(campaign)) {
            Pending oldest = waiting.get(campaign).element();
            remove(oldest);
            batch.add(oldest);
        }
        return batch.size() > before;
    }

    /** Ends the turn of a campaign. Returns the campaign whose turn begins instead, or null if none waits for one. */
    synchronized @Nullable String passTurn(String campaign) {
        turns.remove(campaign);
        // A busy campaign goes to the back, so that it cannot starve the others.
        if (waiting.containsKey(campaign)) {
            waiting.putLast(campaign, waiting.get(campaign));
        }

        for (String next : waiting.keySet()) {
            if (turns.add(next)) {
                return next;
            }
        }
        return null;
    }

    synchronized int size() {
        return size;
    }

    /** Rejects all further claims. Removes the waiting ones, and returns them. */
    synchronized List<Pending> close() {
        List<Pending> unsent = waiting.values().stream().flatMap(Queue::stream).toList();
        isClosed = true;
        waiting.clear();
        size = 0;
        return unsent;
    }
}
