//! The routes with which staff plan, run and judge campaigns.

use dibs_api::{
    campaigns::{
        Applied, Campaign, CampaignFilter, CampaignPage, CampaignSearch, CreateCampaign, DrawSeed, Lean,
        OfRound, Overview, Pause, Picture, Restock, Resume,
    },
    codes::{CodeFile, CodePage, FileAnswers, FileOptions, ImportedCodes, RemovedCodes, Reuse, WhichCodes},
    coupons::CouponPage,
    findings::Acceptance,
    grants::{GrantCoupon, GrantResult},
    journal::CampaignChanges,
    keys::WallPass,
    links::{LinkSheet, Links, ListOptions, MakeLinks, WithdrawLinks, WithdrawnLinks},
    live::{CampaignChecks, Live, Proof, Rehearsal, Rehearse},
    participants::{EntrantFilter, EntrantPage, WaitlistPage},
    people::{OfUser, Person, PersonSearch, PressesOfUser},
    quantities::NewQuantity,
    results::{LeanResults, Results, ResultsBy, WinnerFilter, WinnerPage},
    settings::ChangeCampaign,
    table_rows::{DecideMissingRows, DecidedRows},
};
use dibs_console::Offer;

use super::{BY_CODE, DELETE, POST, PUT};
use crate::{
    IMPORT_BYTES,
    caller::{
        access::{
            Access::{Anyone, Key},
            GRANT, OPERATE, READ, READ_USER,
        },
        wall_pass,
    },
    route::{Route, RouteKind::Question, read, route, write},
    shop::coupons,
    staff::{
        monitoring::{checks, rehearsal},
        planning::{apply, edits, pages, quantity},
        reports::{export, journal, live, overview, participants, people, presses, results, winners},
        running::{campaigns, codes, draw, grants, links, missing_rows, pauses},
    },
    wire::problem::ProblemType::{
        AdminKeyRequired, AuditFailed, CampaignConflict, CancellationPending, Closed, CodesInUse,
        CodesMissing, DrawPending, Hazardous, InUse, KafkaFailed, LedgerUnavailable, LimitReached, NoDraw,
        NoEffect, NoRehearsalNow, NoSuchWin, NotOpen, OutcomeUnknown, PassesWaitlist, Recalled, RowExists,
        RowRefused, SoldOut, StockLimit, TooLate, Unconfirmed, UnknownCampaign, WinsMayBeMissing,
    },
    workbook::{FormatOptions, WORKBOOK},
};

/// Largest body with the definition of a campaign, in bytes. It has capacity for the spaces of a file.
const DEFINITION_BYTES: usize = 1024 * 1024;

pub(super) fn routes() -> impl Iterator<Item = Route> {
    [definitions(), running(), attachments(), personal_links(), reports()].into_iter().flatten()
}

/// The routes that create, find, change and delete campaigns.
fn definitions() -> Vec<Route> {
    vec![
        write(Key(OPERATE), POST, "/v1/campaigns", edits::create)
            .up_to(DEFINITION_BYTES)
            .named("campaigns", "createCampaign", "Create a campaign. Safe to repeat with the same content")
            .body::<CreateCampaign>()
            .answers::<Campaign>()
            .status(200, "The campaign already existed with the same content.")
            .status(201, "The campaign was created.")
            .appends_command()
            .problems(&[CampaignConflict, CodesMissing, Hazardous]),
        read(Anyone, "/v1/campaigns", campaigns::list)
            .named("campaigns", "listCampaigns", "List campaigns, ordered by ID")
            .query::<CampaignFilter>()
            .query::<campaigns::PageOfCampaigns>()
            .answers::<CampaignPage>()
            .problems(&[AdminKeyRequired]),
        read(Anyone, "/v1/campaigns/{id}", campaigns::show)
            .named("campaigns", "showCampaign", "Show a campaign")
            .query::<OfRound>()
            .query::<Lean>()
            .answers::<Campaign>()
            .with_revision(),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/change", edits::change)
            .up_to(DEFINITION_BYTES)
            .named("campaigns", "changeCampaign", "Change the definition of a campaign")
            .note("Only the given fields change. Until the first win, draw entry or waitlist place, all of them can. \
                 Afterwards, existing wins keep their terms. Without `If-Match`, `limits` and daily `rounds` cannot leave out a limit or a \
                 future holiday.")
            .body::<ChangeCampaign>()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[TooLate, DrawPending, Closed, CodesMissing, Hazardous, StockLimit, WinsMayBeMissing, LedgerUnavailable]),
        applying("/v1/campaigns/{id}/apply")
            .named("campaigns", "applyCampaign", "Create a campaign, or change what has changed in this definition. Safe to repeat")
            .note("It changes only the values that differ from the previous `apply`, or from the creation. A field that the definition \
                 leaves out counts as its default. A pause and a publication stay."),
        applying("/v1/apply")
            .named("campaigns", "applyFile", "Apply a file as it is. The ID in the file names the campaign")
            .note("It does the same as `POST /v1/campaigns/{id}/apply`. Both also take TOML, with `Content-Type: application/toml`."),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/publish", edits::publish)
            .named("campaigns", "publishCampaign", "Show a draft to customers. It opens at its opening time, or at once if that has passed. Safe to repeat")
            .body::<Acceptance>()
            .with_optional_body()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[Closed, CodesMissing, Hazardous]),
        write(Key(OPERATE), DELETE, "/v1/campaigns/{id}", edits::delete_draft)
            .named("campaigns", "deleteDraft", "Delete a draft with its page and its imported codes. Its ID is free again")
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[NoEffect]),
        read(Key(READ_USER), "/v1/overview", overview::show)
            .named("campaigns", "overview", "Find campaigns, those that open or have opened around now first")
            .query::<CampaignSearch>()
            .answers::<Overview>(),
    ]
}

fn applying(path: &'static str) -> Route {
    write(Key(OPERATE), POST, path, apply::apply)
        .up_to(DEFINITION_BYTES)
        .body::<CreateCampaign>()
        .saved_as_text()
        .answers::<Applied>()
        .with_revision()
        .appends_command()
        .allowed_before_creation()
        .problems(&[
            CampaignConflict,
            TooLate,
            DrawPending,
            Closed,
            CodesMissing,
            Hazardous,
            StockLimit,
            WinsMayBeMissing,
            LedgerUnavailable,
        ])
}

/// The routes that operate a campaign, from its checks to its closing.
fn running() -> Vec<Route> {
    vec![
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/draw", draw::draw)
            .named("campaigns", "draw", "Draw the order of the first claims. Safe to repeat with the same seed")
            .body::<DrawSeed>()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[NoDraw, Closed, NotOpen]),
        read(Key(READ_USER), "/v1/campaigns/{id}/draw/entries", draw::entries)
            .named("campaigns", "listDrawEntries", "List who takes part in the draw, as entries that everybody may see")
            .query::<OfRound>()
            .sends("text/plain", "A line for each user, in the order of their claims: `CAMPAIGN#NUMBER`. In campaigns up to rules version 4, the \
                 SHA-256 of `CAMPAIGN:USER`."),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/restock", campaigns::restock)
            .named("campaigns", "restock", "Add coupons to the stock. Users on the waitlist get them first")
            .note("It needs an `Idempotency-Key`, except in a dry run.")
            .body::<Restock>()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[DrawPending, Closed, CodesMissing, StockLimit, NoEffect]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/quantity", quantity::set)
            .named("campaigns", "setQuantity", "Give one day, round or value its own quantity, or set the stock")
            .note("It works before and after the opening. A row changes neither the stock nor another row.")
            .body::<NewQuantity>()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[DrawPending, Closed, CodesMissing, StockLimit, NoEffect, Hazardous, TooLate]),
        write(Key(GRANT), POST, "/v1/campaigns/{id}/grants", grants::grant)
            .named("campaigns", "grantCoupon", "Issue a coupon to one user, optionally in place of an existing one")
            .note("It works before the opening and after the end, and needs no confirmation. Send an `Idempotency-Key`.")
            .body::<GrantCoupon>()
            .answers::<GrantResult>()
            .appends_command()
            .problems(&[SoldOut, PassesWaitlist, LimitReached, NoSuchWin, InUse, Unconfirmed, DrawPending, NoEffect])
            .problems(&[Closed, Recalled, CodesMissing, StockLimit, CancellationPending])
            .problems(&[RowExists, RowRefused, LedgerUnavailable, WinsMayBeMissing]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/missing-rows", missing_rows::decide)
            .named("campaigns", "decideMissingRows", "Insert the rows that your coupon table lacks, or leave them out")
            .note("Use it after a rebuild of the ledger, or after a restore of your table. **An inserted row is usable again, even if you had used and archived it.**")
            .body::<DecideMissingRows>()
            .answers::<DecidedRows>()
            .problems(&[NoEffect, LedgerUnavailable]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/pause", pauses::pause)
            .named("campaigns", "pause", "Pause a campaign. Claims are refused until it is resumed")
            .body::<Pause>()
            .with_optional_body()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[WinsMayBeMissing, Closed]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/resume", pauses::resume)
            .named("campaigns", "resume", "Resume a paused campaign")
            .body::<Resume>()
            .with_optional_body()
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[WinsMayBeMissing, NoEffect, Closed, CodesMissing]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/close", pauses::close)
            .named("campaigns", "close", "Close a campaign permanently")
            .answers::<Campaign>()
            .with_revision()
            .appends_command()
            .problems(&[DrawPending]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/rehearsal", rehearsal::rehearse)
            .named("campaigns", "rehearse", "Rehearse the opening on this machine, with a second server that leaves nothing behind")
            .body::<Rehearse>()
            .answers::<Rehearsal>()
            .problems(&[NoRehearsalNow]),
        read(Key(READ_USER), "/v1/campaigns/{id}/checks", checks::show)
            .named("campaigns", "checkCampaign", "Check whether a campaign can open")
            .answers::<CampaignChecks>(),
    ]
}

/// The routes for the imported codes, the page and the pictures of a campaign.
fn attachments() -> Vec<Route> {
    vec![
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/codes", codes::import)
            .named("campaigns", "importCodes", "Import coupon codes from a partner")
            .query::<FileOptions>()
            .query::<FileAnswers>()
            .query::<Reuse>()
            .file(IMPORT_BYTES, "One code per line, a CSV file or an Excel workbook, at most 64 MiB. Rows that stand out get 422 with `doubts`, which `keep` and `drop` answer.")
            .answers::<ImportedCodes>()
            .with_revision()
            .allowed_before_creation()
            .problems(&[CodesInUse, OutcomeUnknown]),
        read(Key(OPERATE), "/v1/campaigns/{id}/codes", codes::list)
            .named("campaigns", "listCodes", "Count the imported codes, and list those that no winner has")
            .query::<codes::PageOfCodes>()
            .answers::<CodePage>(),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/codes/remove", codes::remove)
            .named("campaigns", "removeCodes", "Remove imported codes that no winner has")
            .note("Undoes the import of a wrong file. Removed codes can be imported again. It also works before the campaign is created.")
            .query::<WhichCodes>()
            .query::<FileOptions>()
            .query::<FileAnswers>()
            .file(IMPORT_BYTES, "One code per line, at most 64 MiB.")
            .with_optional_body()
            .answers::<RemovedCodes>()
            .with_revision()
            .appends_command()
            .allowed_before_creation()
            .problems(&[CampaignConflict, CodesMissing]),
        read(Key(READ), "/v1/campaigns/{id}/page", pages::show)
            .named("campaigns", "getPage", "Read the texts and pictures of the event page")
            .answers::<Offer>()
            .with_revision(),
        write(Key(OPERATE), PUT, "/v1/campaigns/{id}/page", pages::replace)
            .up_to(pages::PAGE_BYTES)
            .named("campaigns", "replacePage", "Replace the texts and pictures of the event page")
            .body::<Offer>()
            .answers::<Offer>()
            .with_revision(),
        write(Key(OPERATE), POST, "/v1/pictures", pages::add_picture)
            .named("campaigns", "addPicture", "Store a picture for event pages")
            .file(pages::PICTURE_BYTES, "PNG, JPEG or WebP, at most 960 KiB.")
            .answers::<Picture>()
            .status(200, "The dry run.")
            .status(201, "The picture is stored. Everybody can read it at `/dibs-picture-ID`."),
        route(Question, Key(OPERATE), POST, "/v1/code-files", codes::preview)
            .named("campaigns", "readCodeFile", "Show what an import would understand of a file")
            .query::<FileOptions>()
            .query::<FileAnswers>()
            .file(IMPORT_BYTES, "As for an import.")
            .answers::<CodeFile>(),
    ]
}

fn personal_links() -> Vec<Route> {
    vec![
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/links", links::make)
            .up_to(links::USERS_BYTES)
            .named("campaigns", "makeLinks", "Make personal links, with which customers take part without a login")
            .body::<MakeLinks>()
            .answers::<Links>()
            .problems(&[NoEffect]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/links/sheet", links::make_sheet)
            .named("campaigns", "makeLinkSheet", "Add a personal link to each row of a list of customers")
            .note("`skip_lines` is the line of the header, `column` has the user ids, and `id_kind` says what they are. Empty, invalid, duplicate and hidden rows get no link.")
            .query::<FileOptions>()
            .query::<ListOptions>()
            .file(IMPORT_BYTES, "One user id per line, a CSV file or an Excel workbook, with at most 100,000 customers.")
            .answers::<LinkSheet>()
            .problems(&[NoEffect]),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/links/withdraw", links::withdraw)
            .up_to(links::USERS_BYTES)
            .named("campaigns", "withdrawLinks", "Withdraw personal links. Coupons stay, and a link that is made afterwards is a new one")
            .body::<WithdrawLinks>()
            .answers::<WithdrawnLinks>()
            .problems(&[NoEffect]),
    ]
}

/// The routes that show staff what has happened in a campaign.
fn reports() -> Vec<Route> {
    vec![
        read(Key(READ_USER), "/v1/campaigns/{id}/changes", journal::changes)
            .named("campaigns", "campaignChanges", "List the changes to a campaign")
            .answers::<CampaignChanges>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/presses", presses::of_user)
            .named(
                "campaigns",
                "listPressesOfUser",
                "List a user's attempts in a campaign, with the responses",
            )
            .query::<OfUser>()
            .query::<presses::PageOfPresses>()
            .answers::<PressesOfUser>()
            .problems(&[KafkaFailed]),
        read(Key(READ_USER), "/v1/campaigns/{id}/coupons", coupons::of_campaign)
            .named("coupons", "listCouponsOfCampaign", "List all coupons of a campaign, ordered by rank")
            .query::<coupons::PageOfCampaign>()
            .answers::<CouponPage>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/live", live::show)
            .named(
                "campaigns",
                "showLive",
                "Show a campaign with its response times, the state of the ledger and the latest proof",
            )
            .query::<Lean>()
            .answers::<Live>(),
        route(Question, Key(OPERATE), POST, "/v1/campaigns/{id}/proof", live::prove)
            .named("campaigns", "proveCampaign", "Audit the server, and count the coupons of a campaign")
            .answers::<Proof>()
            .problems(&[AuditFailed]),
        read(Key(READ_USER), "/v1/campaigns/{id}/wall-pass", wall_pass::show)
            .named(
                "campaigns",
                "showWallPass",
                "Make a pass for a screen that shows this campaign to everybody for 30 days",
            )
            .answers::<WallPass>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/results", results::show)
            .named("console", "getResults", "Count attempts, wins and redemptions, by round, choice and time")
            .query::<ResultsBy>()
            .query::<LeanResults>()
            .answers::<Results>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/quantities.xlsx", results::export)
            .named("console", "exportQuantities", "Download the quantities of the results for Excel")
            .query::<ResultsBy>()
            .query::<FormatOptions>()
            .sends(WORKBOOK, "A workbook with a row for each round or value, and their total."),
        read(Key(READ_USER), "/v1/campaigns/{id}/winners", winners::list)
            .named("console", "listWinners", "List and search the winners, ordered by rank")
            .query::<WinnerFilter>()
            .query::<winners::PageOfWinners>()
            .answers::<WinnerPage>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/winners.xlsx", export::export)
            .named("console", "exportWinners", "Download the winners for Excel")
            .query::<WinnerFilter>()
            .query::<FormatOptions>()
            .query::<export::ExportOptions>()
            .sends(WORKBOOK, "A workbook with a sheet for each million winners. Ids and codes are texts."),
        read(Key(READ_USER), "/v1/campaigns/{id}/waitlist", participants::waitlist)
            .named("console", "listWaitlist", "List the waitlist, in its order")
            .note("A draw changes the order, so the pages after it repeat users. A new round ends the list.")
            .query::<participants::PageOfParticipants>()
            .answers::<WaitlistPage>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/waitlist.xlsx", participants::export::waitlist)
            .named("console", "exportWaitlist", "Download the waitlist for Excel")
            .query::<FormatOptions>()
            .sends(WORKBOOK, "A workbook with a sheet for each million users. Ids are texts."),
        read(Key(READ_USER), "/v1/campaigns/{id}/draw/entrants", participants::entrants)
            .named("console", "listEntrants", "List the users who have entered a draw, with their results")
            .query::<EntrantFilter>()
            .query::<participants::PageOfParticipants>()
            .answers::<EntrantPage>(),
        read(Key(READ_USER), "/v1/campaigns/{id}/draw/entrants.xlsx", participants::export::entrants)
            .named("console", "exportEntrants", "Download the entrants and their results for Excel")
            .query::<EntrantFilter>()
            .query::<FormatOptions>()
            .sends(WORKBOOK, "A workbook with a sheet for each million entrants. Ids are texts."),
        read(Key(READ), "/v1/people", people::find)
            .named("claims", "findPerson", "Find a customer by user id, coupon code or order number")
            .query::<PersonSearch>()
            .answers::<Person>()
            .problems(BY_CODE)
            .problems(&[UnknownCampaign]),
    ]
}
