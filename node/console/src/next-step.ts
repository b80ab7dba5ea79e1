// Words the next step of a rejection for the reader of this page.

/** The console's pages, and the steps that can be taken there. */
const PAGES = {
  Customers:
    "show_account update_profile grant_credit end_customer create_invoice show_payer record_payment refund_cash uphold_item",
  Prices: "list_catalogues show_catalogue",
  Bills: "issue_bills credit_bill",
  Exceptions: "list_exceptions match_bank_entry reconcile list_failed_mail",
  Cluster: "show_cluster",
};

/** Only the seller can take these steps, so a customer is referred to it. */
export function withNextStep(detail: string, step?: string): string {
  if (!step) return detail;
  if (location.pathname.startsWith("/c/")) return `${detail}. Please contact us about this`;
  const [page] = Object.entries(PAGES).find(([, steps]) => steps.split(" ").includes(step)) ?? [];
  return page ? `${detail}. Start on the page ${page}` : detail;
}
