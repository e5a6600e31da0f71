/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/types/expectations.h"

static uint32_t first_of(step_set steps)
{
    return (uint32_t)__builtin_ctzll(steps);
}

struct member_reading reading_of(const struct timeline *t, const struct typed_member *member)
{
    struct member_reading r = { .exists = member != NULL };
    if (!member || timeline_select(t, STEP_INSERT) != 0) return r;
    int64_t rest = member->quanta;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct step *step = &t->steps[i];
        if (step->kind == STEP_ASSIGN && step->quanta == 0 && step->checksum == member->checksum)
            return (struct member_reading){ .shown = step_bit(i), .exists = true, .is_text = true };
        if (rest & step->quanta) r.shown |= step_bit(i);
        rest &= ~step->quanta;
    }
    const step_set assigned = r.shown & timeline_select(t, STEP_ASSIGN);
    if (!member->is_number || rest != 0 || r.shown == 0)
        r.problem = "its value is neither text that was written nor a sum of writes";
    else if (assigned & (assigned - 1))
        r.problem = "two assigned values count";
    else if (r.shown == assigned && t->steps[first_of(assigned)].checksum != member->checksum)
        r.problem = "an assigned number has lost its original bytes";
    return r;
}

void step_take_reading(struct step *step, const struct timeline *t, const struct conditions *c,
                       const struct member_reading *before)
{
    if (before->problem) return;
    step->seen |= before->shown;
    if (c->is_diverged) return; /* a read may leave out writes that the node has */
    step_set visible = timeline_select(t, STEP_ASSIGN);
    if (!before->is_text) visible |= timeline_select(t, STEP_INCREMENT);
    if (!before->exists) visible |= timeline_select(t, STEP_INSERT);
    step->maybe_seen &= before->shown | ~visible;
}

/* Values */

static bool may_be_later(const struct conditions *c, const struct step *a, const struct step *b)
{
    return a->request.sent_ms + c->client->margin_ms > b->request.sent_ms;
}

static bool may_be_deleted(const struct timeline *t, const struct conditions *c, const struct step *assignment)
{
    step_set rivals = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct step *step = &t->steps[i];
        if (step->kind == STEP_ASSIGN && may_be_later(c, step, assignment)) rivals |= step_bit(i);
        if (step->kind == STEP_DELETE && may_be_later(c, step, assignment)) return true;
        if (step->kind == STEP_REMOVE && step->maybe_seen & rivals) return true;
    }
    return false;
}

/* Rule (4). */
static struct violation check_assignments(const struct timeline *t, const struct conditions *c, step_set shown)
{
    const struct step *winner = shown != 0 ? &t->steps[first_of(shown)] : NULL;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct step *step = &t->steps[i];
        if (!step_is_certain(step) || (step->kind != STEP_ASSIGN && step->kind != STEP_DELETE)) continue;
        if (winner && may_be_later(c, winner, step)) continue;
        const bool may_be_gone = step->kind == STEP_DELETE || may_be_deleted(t, c, step);
        if (!winner && !may_be_gone) return (struct violation){ "ADD_WINS", "is an assignment that is missing", i };
        if (winner && !(may_be_gone && (c->had_absence[step->round] || c->had_absence[winner->round])))
            return (struct violation){ "LAST_WRITER", "has lost to an earlier assignment", i };
    }
    return (struct violation){ 0 };
}

struct violation timeline_check_value(const struct timeline *t, const struct conditions *c,
                                      const struct member_reading *r)
{
    step_set certain = 0, cleared = 0, maybe_cleared = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct step *step = &t->steps[i];
        if (step_is_certain(step)) certain |= step_bit(i);
        if (step->kind == STEP_INCREMENT || step->kind == STEP_INSERT) continue;
        if (step_is_certain(step)) cleared |= step->seen;
        maybe_cleared |= step->maybe_seen;
    }
    const step_set inserted = timeline_select(t, STEP_INSERT), kept = certain & ~maybe_cleared;
    const step_set returned = inserted == 0                             ? r->shown & cleared
                              : r->exists && (inserted & ~cleared) == 0 ? inserted
                                                                        : 0;
    const step_set missing = r->is_text ? 0 : kept & timeline_select(t, STEP_INCREMENT) & ~r->shown;
    if (returned != 0) return (struct violation){ "STAYS_REMOVED", "was cleared, and counts", first_of(returned) };
    if (missing != 0) return (struct violation){ "EXACT_SUM", "is an increment that is missing", first_of(missing) };
    if (!r->exists && kept & inserted)
        return (struct violation){ "ADD_WINS", "is an insertion that is missing", first_of(kept & inserted) };
    return check_assignments(t, c, r->shown & timeline_select(t, STEP_ASSIGN));
}

/* HyperLogLogs */

static bool races_with_divergent_insertion(const struct timeline *t, uint32_t deletion)
{
    for (step_set rest = timeline_select(t, STEP_INSERT) & ~t->steps[deletion].seen; rest != 0; rest &= rest - 1) {
        const struct step *insertion = &t->steps[first_of(rest)];
        if (insertion->is_diverged && !(insertion->seen & step_bit(deletion))) return true;
    }
    return false;
}

struct violation timeline_check_sketch(const struct timeline *t, const struct hll *registers, bool is_final)
{
    const step_set deletions = timeline_select(t, STEP_DELETE);
    step_set gone = 0;
    for (step_set rest = is_final ? deletions : 0; rest != 0; rest &= rest - 1) {
        const struct step *deletion = &t->steps[first_of(rest)];
        if (step_is_certain(deletion) && !races_with_divergent_insertion(t, first_of(rest))) gone |= deletion->seen;
    }
    struct hll unexplained = *registers;
    for (step_set rest = timeline_select(t, STEP_INSERT) & ~gone; rest != 0; rest &= rest - 1) {
        const struct step *step = &t->steps[first_of(rest)];
        const bool must_count = is_final && step_is_certain(step) && (deletions & ~step->seen) == 0;
        for (uint32_t i = 0; i < step->elements.count; i++) {
            const struct hll_register r = element_register(step->elements.first + i);
            if (must_count && registers->ranks[r.index] < r.rank)
                return (struct violation){ "SKETCH_UNION", "has an element that is missing", first_of(rest) };
            if (registers->ranks[r.index] == r.rank) unexplained.ranks[r.index] = 0;
        }
    }
    static const struct hll empty;
    if (memcmp(&unexplained, &empty, sizeof empty) == 0) return (struct violation){ 0 };
    return (struct violation){ "SKETCH_UNION", "is followed by a register of no element, or of a deleted one",
                               t->count - 1 };
}

struct violation timeline_check_whole_writes(const struct timeline *t, const struct hll *registers)
{
    struct hll unexplained = *registers;
    for (step_set rest = timeline_select(t, STEP_INSERT); rest != 0; rest &= rest - 1) {
        const struct element_range elements = t->steps[first_of(rest)].elements;
        bool is_whole = true;
        for (uint32_t i = 0; i < elements.count && is_whole; i++) {
            const struct hll_register r = element_register(elements.first + i);
            is_whole = registers->ranks[r.index] >= r.rank;
        }
        for (uint32_t i = 0; i < elements.count && is_whole; i++) {
            const struct hll_register r = element_register(elements.first + i);
            if (registers->ranks[r.index] == r.rank) unexplained.ranks[r.index] = 0;
        }
    }
    static const struct hll empty;
    if (memcmp(&unexplained, &empty, sizeof empty) == 0) return (struct violation){ 0 };
    return (struct violation){ "SKETCH_WHOLE", "is followed by a register of a write that counts only in part",
                               t->count - 1 };
}
