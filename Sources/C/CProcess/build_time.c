#include "CProcess.h"

#include <string.h>

// Returns the number of days from 1970-01-01 to a Gregorian date.
static int64_t days_before(int year, int month, int day) {
    // Count years from March, so that a leap day is the last day of its year.
    if (month <= 2) {
        year -= 1;
        month += 12;
    }
    int64_t years = year;
    return years * 365 + years / 4 - years / 100 + years / 400 + (153 * (month - 3) + 2) / 5 + day -
           719469;
}

int64_t cprocess_build_time(void) {
    static const char date[] = __DATE__;  // "Mmm dd yyyy"
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    int month = 1;
    while (month < 12 && memcmp(months + 3 * (month - 1), date, 3) != 0) month++;
    int day = (date[4] == ' ' ? 0 : date[4] - '0') * 10 + date[5] - '0';
    int year = 0;
    for (int i = 7; i < 11; i++) year = year * 10 + date[i] - '0';
    // The compiler's time zone may be a day ahead.
    return (days_before(year, month, day) - 1) * 86400;
}
